"""SchemaRegistry over HTTP, against servers on loopback that give scripted answers."""

import socket
import ssl
import threading
import traceback
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from logd_client import AuthenticationError, ConfigError, NetworkError, TimeoutError
from logd_client.schemas import RegistryError, Schema, SchemaRegistry
from logd_wire.errors import TlsError

from tests.support.certificates import Authority


class Scripted(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.seen.append((self.path, self.headers["Authorization"]))
        status, body, *location = self.server.answers.pop(0)
        self.send_response(status)
        for each in location:
            self.send_header("Location", each)
        self.end_headers()
        self.wfile.write(body)

    do_DELETE = do_GET

    def log_message(self, *_):
        pass


@pytest.fixture
def answering():
    with ExitStack() as stack:

        def start(*answers, tls=None):
            server = stack.enter_context(HTTPServer(("127.0.0.1", 0), Scripted))
            if tls:
                server.socket = tls.wrap_socket(server.socket, server_side=True)
            server.answers, server.seen = list(answers), []
            server.address = f"127.0.0.1:{server.server_port}"
            thread = threading.Thread(target=server.serve_forever, args=(0.005,))
            thread.start()
            stack.callback(thread.join)
            stack.callback(server.shutdown)
            return server

        yield start


@pytest.fixture
def bound():
    """A port of ours that refuses connections, until it listens."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield held


def test_the_login_of_a_url_is_sent_and_an_id_is_asked_once(answering):
    server = answering((200, b'{"schema": "1"}'))
    registry = SchemaRegistry(f"http://a:b%40,c@{server.address}/under/")
    assert registry.by_id(3) == registry.by_id(3) == Schema("1")
    assert server.seen == [("/under/schemas/ids/3", "Basic YTpiQCxj")]


def test_a_redirect_is_not_followed(answering):
    other = answering((200, b"[]"))
    server = answering((307, b"", f"http://{other.address}/subjects"))
    with pytest.raises(RegistryError, match="redirects are not followed"):
        SchemaRegistry(f"http://{server.address}", username="a", password="b").subjects()
    assert other.seen == []


@pytest.mark.parametrize("status", [429, 503])
def test_the_next_server_answers_for_a_failed_one(answering, bound, status):
    failing, good = answering((status, b"")), answering((200, b'["a"]'), (200, b"[]"))
    addresses = (f"127.0.0.1:{bound.getsockname()[1]}", failing.address, good.address)
    registry = SchemaRegistry(",".join(f"http://{each}" for each in addresses))
    assert (registry.subjects(), registry.subjects()) == (["a"], [])
    assert len(failing.seen) == 1


def test_a_deletion_is_not_repeated(answering):
    server = answering((500, b""), (200, b"1"))
    with pytest.raises(NetworkError):
        SchemaRegistry(f"http://{server.address}").delete("a", "latest")
    assert len(server.seen) == 1


def test_a_silent_server_is_a_timeout_without_the_password(bound):
    bound.listen()
    url = f"http://ann:secret@127.0.0.1:{bound.getsockname()[1]}"
    with pytest.raises(TimeoutError, match=r"at http://127\.0\.0\.1"):
        SchemaRegistry(url, request_timeout_ms=20).subjects()


@pytest.mark.parametrize(
    "url", ["a:secret@h:1", "http://a:secret", "http://a:1/secret@h", "http://a:1#secret@h", "", []]
)
def test_a_bad_url_is_refused_without_its_password(url):
    with pytest.raises(ConfigError) as refusal:
        SchemaRegistry(url)
    assert "secret" not in "".join(traceback.format_exception(refusal.value))


@pytest.mark.parametrize(
    ("answer", "error", "words"),
    [
        ((200, b"<html>"), RegistryError, "not that of a schema registry"),
        ((200, b'{"a": 1}'), RegistryError, "not that of a schema registry"),
        ((404, b"<html>"), RegistryError, "HTTP status 404"),
        ((401, b""), AuthenticationError, "user and password"),
    ],
)
def test_a_foreign_answer_is_a_typed_error(answering, answer, error, words):
    with pytest.raises(error, match=words):
        SchemaRegistry(f"http://{answering(answer).address}").subjects()


def test_a_missing_ca_file_is_named(tmp_path):
    with pytest.raises(ConfigError, match=r"ca\.pem"):
        SchemaRegistry("https://127.0.0.1", ca_file=tmp_path / "ca.pem")


def test_tls_needs_the_authority_of_the_server(answering, tmp_path):
    pair = Authority(tmp_path).node()
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pair.cert, pair.key)
    url = f"https://{answering((200, b'[]'), tls=tls).address}"
    with pytest.raises(TlsError, match="ca_file"):
        SchemaRegistry(url).subjects()
    assert SchemaRegistry(url, ca_file=pair.ca).subjects() == []
