"""A secret in the wrong place is rejected without being repeated."""

from __future__ import annotations

import shlex

import pytest
from logd_client import ConfigError, Consumer, Producer
from logd_wire.redaction import without_secrets
from logd_wire.text import secret_file

from logd.node.logins.founding import read_password
from logd.testing import serve
from tests.integration.cli.conftest import Shell, clean_environ

SECRET = "made-up"
KEY = f"-----BEGIN PRIVATE KEY-----\n{SECRET}\n-----END PRIVATE KEY-----"
JWT = f"eyJhbGciOiJSUzI1NiJ9.{SECRET}.{SECRET}"


@pytest.fixture(scope="module")
def address():
    with serve() as node:
        yield node.grpc


@pytest.fixture
def shell(tmp_path, address):
    return Shell(clean_environ(tmp_path) | {"LOGD_BOOTSTRAP": address})


def said(done):
    return (done.stdout + done.stderr).decode().lower()


@pytest.mark.parametrize(
    "line",
    [
        "topic list -X sasl.password:{}",
        "topic list -X sasl.password:{}==",
        "topic list -X {}",
        "topic list -X sasl.password= {}",
        "topic list -X 'security.protocol=SASL_SSL sasl.password=a {}'",
        "topic list -X oauth.token.file={}",
        "topic list --sasl.password:{}",
        "topic list -v -b ann:{},a@127.0.0.1",
        "profile set prod sasl.password:{}",
        "user add ann {}",
        "user add ann:{}",
        "user add ann --password-file {}",
        "outbox postgresql://ann:{}@127.0.0.1/shop",
        "tls check ann:{}@127.0.0.1:1",
        "cluster health --local --admin ann:{}@127.0.0.1:1",
    ],
)
def test_a_command_rejects_it(shell, line):
    done = shell.run(*shlex.split(line.format(SECRET)))
    assert done.returncode in (1, 2) and SECRET not in said(done)


@pytest.mark.parametrize(
    ("line", "variable", "value"),
    [
        ("profile show", "LOGD_SASL_PASWORD", SECRET),
        ("profile show", "LOGD_BOOTSTRAP", f"ann:{SECRET}@127.0.0.1"),
        ("profile show", "LOGD_SSL_KEYFILE", KEY),
        ("serve --print-config", "LOGD__TLS__KEY", KEY),
        ("serve --print-config", "LOGD__SECURITY__ADMIN_PASSWORD_FILE", JWT),
        ("serve --print-config", "LOGD__TIER__LOCATION", f"s3://id:{SECRET}@bucket"),
        ("serve --print-config", "LOGD__CLUSTER__PEERS", f"1@ann:{SECRET}@node1:7172"),
    ],
)
def test_a_variable_is_not_shown(shell, line, variable, value):
    shell.environ[variable] = value
    text = said(shell.run(*line.split()))
    assert "…" in text and SECRET not in text


@pytest.mark.parametrize(
    "mistake",
    [
        lambda: Producer.from_config({f"sasl.password:{SECRET}": ""}),
        lambda: Producer(f"kafka://127.0.0.1?password={SECRET}"),
        lambda: Consumer({"sasl.password": SECRET}),
        lambda: read_password(SECRET),
    ],
)
def test_an_exception_does_not_hold_it(mistake):
    with pytest.raises(ConfigError) as caught:
        mistake()
    assert SECRET not in f"{caught.value} {caught.value!r}"


def test_what_helps_is_still_said(shell, tmp_path):
    for text in (
        "write postgresql://user:password@host:5432/name",
        "give `sasl.password=-`, or sasl.password=-",
        "1@node1:7172,2@node2:7172 User:ann@example.com vault-secret:7171",
        "wrong user name or password: try again",
    ):
        assert without_secrets(text) == text
    assert secret_file("token", str(tmp_path / "missing")).endswith("missing")
    assert "surplus" in said(shell.run("topic", "list", "surplus"))
