"""Other people's clients work with the least rights, and each mistake keeps them out."""

from __future__ import annotations

import base64
import contextlib
import os
import re
import signal
import subprocess
from dataclasses import dataclass, replace

import pytest

from tests.compat.kafka_clients.programs import running
from tests.compat.kafka_clients.scenario import record
from tests.integration.cli.conftest import Shell, clean_environ
from tests.support.certificates import Authority
from tests.support.needs import need_program
from tests.support.nodes import RealNode
from tests.support.quorum import PATIENCE_S, wait_for

pytestmark = pytest.mark.xdist_group("real-clients")

PASSWORD = "correct-horse-battery"
MISTAKES = (
    "wrong_password",
    "unknown_authority",
    "expired",
    "plaintext_to_tls",
    "tls_to_plaintext",
)
WRONG = "wrong user name or password"
#: What each client reports, in the order of MISTAKES.
REPORTS = {
    "kafkajs": (
        WRONG,
        "unable to verify",
        "has expired",
        "Closed connection|ECONNRESET",
        "before secure TLS|ECONNRESET",
    ),
    "confluent-classic": (
        WRONG,
        "verify failed",
        "verify failed",
        "Disconnected.*APIVERSION_QUERY",
        "PLAINTEXT broker listener",
    ),
    "aiokafka": (
        WRONG,
        "local issuer",
        "has expired",
        "KafkaConnectionError",
        "KafkaConnectionError",
    ),
    "java-classic": (
        WRONG,
        "PKIX path building",
        "CertificateExpired",
        "TimeoutException",
        "TimeoutException",
    ),
    "grpcurl": (
        WRONG,
        "unknown authority",
        "has expired",
        "Failed to dial",
        "does not look like a TLS handshake",
    ),
}


@dataclass(frozen=True)
class Attempt:
    node: RealNode
    #: Empty: without TLS.
    ca: str
    password: str = PASSWORD

    def variables(self, user, mechanism):
        return {
            "CLIENT_CA": self.ca,
            "CLIENT_MECHANISM": mechanism,
            "CLIENT_USER": user,
            "CLIENT_PASSWORD": self.password,
        }

    def logd(self, line, stdin=""):
        login = {"LOGD_SASL_USERNAME": "admin", "LOGD_SASL_PASSWORD": PASSWORD}
        reach = {"LOGD_BOOTSTRAP": self.node.address, "LOGD_SSL_CAFILE": self.ca}
        shell = Shell(clean_environ(self.node.data_dir.parent) | login | reach)
        return shell.out(*line.split(), stdin=stdin.encode()).decode()


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("clients"))


@contextlib.contextmanager
def enforcing(authority, name, *, tls=True):
    secret = authority.folder / "password"
    secret.write_text(PASSWORD)
    settings = authority.node(name).environment() if tls else {}
    settings |= {"LOGD__SECURITY__ADMIN_PASSWORD_FILE": str(secret), "LOGD__LISTENERS__ADMIN": ""}
    with RealNode(authority.folder / name, settings=settings).with_kafka() as node:
        Attempt(node, authority.ca if tls else "").logd("topic create guarded -p 1")
        yield Attempt(node, authority.ca)
        assert "Traceback" not in node.log_path.read_text()


@pytest.fixture(scope="module")
def right(authority):
    with enforcing(authority, "right") as attempt:
        attempt.logd("user add writer --password-file -", PASSWORD)
        attempt.logd("user add reader --password-file -", PASSWORD)
        attempt.logd("acl allow writer --producer orders.*")
        attempt.logd("acl allow reader --consumer orders.* --group billing.*")
        yield attempt
        assert attempt.logd("consume guarded -e") == ""


@pytest.fixture
def wrong_password(authority, tmp_path):
    """A node of its own, because failures delay the next logins from the same address."""
    with enforcing(authority, tmp_path.name) as attempt:
        yield replace(attempt, password="incorrect")
        assert attempt.logd("consume guarded -e") == ""


@pytest.fixture
def unknown_authority(right, authority):
    return replace(right, ca=authority.foreign().ca)


@pytest.fixture(scope="module")
def expired(authority):
    """A node loads only valid certificates, so this one expires in service."""
    with enforcing(authority, "expired") as attempt:
        authority.node("expired", days=1, starts_in_days=-1 + 5 / 86_400)
        os.kill(attempt.node.pid, signal.SIGHUP)
        wait_for("it expires", lambda: "has expired" in s_client(attempt, "kafka").stdout)
        yield attempt


@pytest.fixture
def plaintext_to_tls(right):
    return replace(right, ca="")


@pytest.fixture(scope="module")
def tls_to_plaintext(authority):
    with enforcing(authority, "plaintext", tls=False) as attempt:
        yield attempt


def cases(names, variants, *, sample):
    pairs = [(name, variant) for name in names for variant in variants]
    return [pytest.param(*pair, marks=() if pair in sample else pytest.mark.long) for pair in pairs]


LIBRARIES = ("kafkajs", "confluent-classic", "aiokafka", "java-classic")


@pytest.mark.parametrize(
    ("name", "mechanism"),
    cases(LIBRARIES, ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"), sample=[("kafkajs", "PLAIN")])
    + cases(("confluent-consumer", "java-consumer"), ["SCRAM-SHA-512"], sample=[]),
)
def test_producer_and_consumer_rights_suffice(right, name, mechanism):
    topic, group = f"orders.{name}.{mechanism}", f"billing.{name}.{mechanism}"
    records = [record(0, 0), record(1, 1)]
    right.logd(f"topic create {topic} -p 2")
    with running(name, right.node.kafka, **right.variables("writer", mechanism)) as client:
        client.expect(f"produce {topic} gzip idempotent {' '.join(records)}", 0, 0)
        client.expect("partitions guarded", 0)
    with running(name, right.node.kafka, **right.variables("reader", mechanism)) as client:
        client.expect(f"join {topic} {group}", "ok")
        client.eventually("consumed", *(f"{each}@0" for each in records))
        client.expect("leave", "ok")
        client.expect(f"committed {group} {topic}", 1, 1)
        # TOPIC_AUTHORIZATION_FAILED
        assert re.search(r"\b29\b", client.ask(f"produce {topic} none plain {records[0]}"))


@pytest.mark.parametrize(
    ("name", "mistake"), cases(LIBRARIES, MISTAKES, sample=[("kafkajs", "unknown_authority")])
)
def test_a_library_reports_the_mistake(request, tmp_path, name, mistake):
    attempt, report = request.getfixturevalue(mistake), REPORTS[name][MISTAKES.index(mistake)]
    variables = attempt.variables("admin", "SCRAM-SHA-512")
    if report == "TimeoutException":
        variables["CLIENT_PATIENCE_MS"] = "5000"
    log = tmp_path / "stderr"
    with log.open("w") as file, running(name, attempt.node.kafka, file, **variables) as client:
        client.tell(f"produce guarded none plain {record(0, 0)}")
        wait_for(f"{log} has {report!r}", lambda: re.search(report, log.read_text()))


def tool(*command):
    need_program(command[0])
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    return subprocess.run(
        command, text=True, errors="replace", timeout=PATIENCE_S, check=False, **pipes
    )


@pytest.mark.long
@pytest.mark.parametrize(
    ("case", "report"), [("right", "User:admin"), *zip(MISTAKES, REPORTS["grpcurl"], strict=True)]
)
def test_grpcurl(request, case, report):
    attempt = request.getfixturevalue(case)
    login = base64.b64encode(f"admin:{attempt.password}".encode()).decode()
    options = ["-cacert", attempt.ca] if attempt.ca else ["-plaintext", "-connect-timeout", "2"]
    options += ["-H", f"authorization: Basic {login}"]
    done = tool("grpcurl", *options, attempt.node.address, "logd.v1.Access/WhoAmI")
    assert report in done.stdout and (done.returncode == 0) == (case == "right"), done.stdout


def s_client(attempt, port):
    checks = ["-CAfile", attempt.ca, "-verify_return_error", "-verify_ip", "127.0.0.1"]
    target = ["-alpn", "h2", "-connect", getattr(attempt.node, port)]
    return tool("openssl", "s_client", "-brief", "-x509_strict", *checks, *target)


@pytest.mark.long
@pytest.mark.parametrize("port", ["address", "kafka"])
@pytest.mark.parametrize(
    ("case", "report"),
    [
        ("right", "Verification: OK"),
        ("unknown_authority", "local issuer"),
        ("expired", "has expired"),
        ("tls_to_plaintext", "wrong version number|unexpected eof|errno=104"),
    ],
)
def test_openssl(request, port, case, report):
    done = s_client(request.getfixturevalue(case), port)
    assert re.search(report, done.stdout) and (done.returncode == 0) == (case == "right"), (
        done.stdout
    )
