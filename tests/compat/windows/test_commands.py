"""The command line and the console on CPython for Windows, with a node on Linux."""

import json
import subprocess
import urllib.request
from contextlib import contextmanager

import pytest
from logd_client import Admin, Consumer, Producer

pytestmark = pytest.mark.long

#: Pipes that Windows makes differ from those that Wine gets from Linux, so programs make their own.
PRELUDE = """
import subprocess, sys
from subprocess import PIPE
def start(*arguments, **streams):
    return subprocess.Popen([sys.executable, "-m", "logd", *arguments], **streams)
"""


def logd(windows, *arguments, stdin=b"", code=0):
    done = windows.run("-m", "logd", *arguments, stdin=stdin)
    assert done.returncode == code, done.stderr.decode(errors="replace")
    return done


@pytest.fixture
def topic(node, request):
    with Admin(node.address) as admin:
        admin.create_topic(request.node.name)
    return request.node.name


def fill(node, topic, values):
    with Producer(node.address) as producer:
        for value in values:
            producer.send(topic, value)


def test_bytes_pass_through_pipes_unchanged(windows, node, topic):
    values = ["Grüße, 世界".encode(), b"a\r\nb\nc\x1ad", bytes(range(256)).replace(b"|", b"")]
    logd(windows, "produce", topic, "-D", "|", stdin=b"|".join(values))
    with Consumer(topic, bootstrap_servers=node.address, auto_offset_reset="earliest") as consumer:
        assert [consumer.getone(timeout=30).value for _ in values] == values
    assert logd(windows, "consume", topic, "-e").stdout == b"\n".join(values) + b"\n"


def test_a_file_of_powershell_is_read_as_text_and_json_is_utf8(windows, topic):
    (windows.folder / "größe.txt").write_bytes("ä:世界\r\nö:€\r\n".encode("utf-16"))
    windows.environ["PYTHONIOENCODING"] = "cp437"
    logd(windows, "produce", topic, "-K", ":", "-l", "größe.txt")
    lines = logd(windows, "consume", topic, "-e", "-F", "json").stdout.decode().splitlines()
    assert [(each["key"], each["payload"]) for each in map(json.loads, lines)] == [
        ("ä", "世界"),
        ("ö", "€"),
    ]


def test_a_schema_of_powershell_encodes_and_decodes_records(windows, topic):
    schema = {"type": "record", "name": "Visit", "fields": [{"name": "page", "type": "string"}]}
    (windows.folder / "visit.avsc").write_text(json.dumps(schema), encoding="utf-16")
    logd(windows, "schema", "add", f"{topic}-value", "visit.avsc")
    logd(windows, "produce", topic, "--schema", f"{topic}-value", stdin='{"page":"ä"}\r\n'.encode())
    assert json.loads(logd(windows, "consume", topic, "-e", "--decode").stdout) == {"page": "ä"}


def test_a_profile_keeps_any_text_and_no_argument_is_expanded(windows):
    windows.environ["LOGD_CONFIG"] = "config.toml"
    logd(windows, "profile", "set", "p", "client.id=世界%OS%")
    shown = logd(windows, "profile", "show", "p", "-F", "json").stdout
    assert "世界%OS%" in shown.decode()
    assert b"\r" not in shown


def test_a_closed_pipe_ends_a_consumer_that_writes_and_one_that_waits(windows, node, topic):
    fill(node, topic, [b"x" * 999] * 1000)
    program = """
for lines in (1, 1000):
    child = start("consume", sys.argv[1], "-o", "start", stdout=PIPE, stderr=PIPE)
    for _ in range(lines):
        child.stdout.readline()
    child.stdout.close()
    print(child.wait(40), child.stderr.read())
"""
    assert windows.program(PRELUDE + program, topic) == ["0 b''"] * 2


def test_the_time_limit_ends_a_wait_for_records_and_one_for_input(windows, topic):
    program = """
for command in ("consume", "produce"):
    child = start(command, sys.argv[1], "--timeout", "2", stdin=PIPE, stderr=PIPE)
    print(child.wait(40), child.stderr.read().decode().splitlines()[-1][:35])
"""
    ended = windows.program(PRELUDE + program, topic)
    assert ended == ["124 logd: not done within --timeout 2 s"] * 2


def test_ctrl_c_ends_a_member_which_commits_what_it_has_printed(windows, node, topic):
    fill(node, topic, [b"one"])
    arguments = ("consume", topic, "-g", topic, "-o", "start")
    with interruptible(windows, *arguments) as child:
        assert child.stdout.readline() == b"one\n"
    assert child.returncode == 130
    assert logd(windows, *arguments, "-e").stdout == b""
    seek = ("group", "seek", topic, "--to-file", "/dev/stdin", "-y")
    logd(windows, *seek, stdin=f"{topic} 0 0\r\n".encode())
    assert logd(windows, *arguments, "-e").stdout == b"one\n"


@contextmanager
def interruptible(windows, *arguments):
    """Run logd during the block. Then it gets the SIGINT that Windows makes of Ctrl-C."""
    program = (
        "import signal, sys, threading; from logd.__main__ import main; "
        "press = lambda: (sys.stdin.buffer.raw.read(1), signal.raise_signal(signal.SIGINT)); "
        "threading.Thread(target=press, daemon=True).start(); main()"
    )
    with subprocess.Popen(
        [*windows.python, "-c", program, *arguments],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        env=windows.environ,
    ) as child:
        try:
            yield child
            child.stdin.close()
            child.wait(40)
        finally:
            child.kill()


def test_the_console_serves_and_stops_on_ctrl_c(windows, topic):
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with interruptible(windows, "console", "--port", "0") as child:
        url = child.stdout.readline().decode().strip()
        for path, text in (("/", "logd"), ("/topics", topic)):
            with direct.open(url + path, timeout=40) as page:
                assert text in page.read().decode()
    assert child.returncode == 0


def test_every_command_has_its_help(windows):
    program = """
from logd.cli.main import app
from logd.cli.tree import COMMANDS
for name, command in COMMANDS.items():
    for path in [[name], *([name, each] for each in getattr(command, "commands", ()))]:
        assert app([*path, "--help"], prog_name="logd", standalone_mode=False) == 0, path
"""
    usages = [line for line in windows.program(program) if line.startswith("Usage: logd ")]
    assert len(usages) > 100
    assert b"python" in logd(windows, "version", "-v").stdout


def test_top_prints_a_sample(windows, topic):
    assert topic in logd(windows, "top", "--once", "-n", "50", "-F", "json").stdout.decode()


def test_a_backup_is_made_and_verified_and_has_one_writer(windows, node, topic):
    fill(node, topic, [b"a\r\nb\x1a\n"])
    logd(windows, "backup", "create", "säfe")
    assert not (windows.folder / "säfe/logd.lock").exists()
    program = """
from pathlib import Path
from logd.backups import restoring
from logd.backups.folder import Folder
with Folder(Path("säfe")).locked(writes=True):
    for command in ("verify", "create"):
        child = start("backup", command, "säfe", stdout=PIPE, stderr=PIPE)
        print(b"is using" in child.communicate()[1], child.returncode)
"""
    assert windows.program(PRELUDE + program) == ["False 0", "True 1"]


def test_certificates_are_made(windows):
    logd(windows, "tls", "init", "--nodes", "node1", "--out", "certs")
    assert (windows.folder / "certs/node1.pem").read_bytes().startswith(b"-----BEGIN CERTIFICATE")


def test_nul_is_no_terminal_so_nobody_is_asked(windows, node, topic):
    program = 'print(start("topic", "delete", sys.argv[1], stdin=subprocess.DEVNULL).wait(40))'
    assert windows.program(PRELUDE + program, topic)[-1] == "0"
    with Admin(node.address) as admin:
        assert topic not in [each.name for each in admin.list_topics()]


@pytest.mark.parametrize(
    "command", ["serve --dev", "dev up", "bench produce", "log verify .", "security status --local"]
)
def test_what_needs_a_local_node_names_wsl_and_the_container(windows, command):
    del windows.environ["LOGD_BOOTSTRAP"]
    [line] = logd(windows, *command.split(), code=2).stderr.decode().splitlines()
    assert "WSL" in line
    assert "container" in line


def test_the_fixtures_say_the_same_and_other_tests_run(windows):
    suite = """
import pytest
from logd_wire.errors import ConfigError
from logd.testing import MemoryCluster, ServedNode, run, serve
def test_shared(logd_node): pass
def test_own(logd_own_node): pass
def test_memory(run_in_memory): pass
def test_other(logd_prefix): pass
@pytest.mark.parametrize("call", [MemoryCluster, run, serve])
def test_call(call):
    with pytest.raises(ConfigError, match="WSL"):
        call()
"""
    (windows.folder / "test_suite.py").write_text(suite)
    done = windows.run("-m", "pytest", "-q", "-rN", "-p", "logd.testing.pytest_plugin")
    lines = done.stdout.decode().splitlines()
    assert lines[-1].startswith("4 passed, 3 errors"), lines
    assert sum("WSL" in line and "container" in line for line in lines) == 3
