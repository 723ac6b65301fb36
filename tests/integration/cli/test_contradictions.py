"""Flags that contradict each other are refused, before anything is done."""

import pytest
import typer

from logd.cli.main import app
from logd.cli.options import Command, Group


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("-b a:1 topic delete t -y -b b:1", "--bootstrap is given twice"),
        ("topic --profile a delete t -y --profile=b", "--profile is given twice"),
        ("produce t -k s3cret -kb", "--key is given twice"),
        ("user remove u --local a --local b", "--local is given twice"),
        ("topic list -X sasl.password=s3cret -X sasl.password=b", "is given twice"),
        ("topic list -X linger.ms=1 -X linger_ms=2", "contradicts another flag"),
        ("topic delete t -y -b a:1 -X bootstrap.servers=b:1", "contradicts another flag"),
        ("topic create t -c retention.ms=1 -c retention.ms=2", "is given twice"),
        ("topic alter t -c retention.ms=1 --delete-config retention.ms", "both set and deleted"),
        ("profile set p acks=1 acks=all", "is given twice"),
        ("-q topic list -v", "--quiet and --verbose exclude"),
        ("consume t -J -F table", "--json prints JSON"),
        ("top --json -F yaml", "--json prints JSON"),
        ("queue jobs q --all -n 5", "--all and --limit exclude"),
        ("serve --dev --print-config --no-console --console-port 1", "exclude each other"),
        ("serve --print-config -b 127.0.0.1:1", "leave out --bootstrap"),
        ("dev status --profile staging", "leave out --profile"),
        ("node recover --data-dir d -b a:1", "--data-dir and --bootstrap exclude"),
        ("cluster health --local -b a:1", "leave out -b"),
        ("cluster health --local --up -b a:1", "must be on loopback"),
        ("produce t --acks all -X acks=1", "-X acks contradicts"),
        ("produce t -k a -K :", "-k is the key of every record"),
        ("produce t -k a -f %k:%v", "-k is the key of every record"),
        ("produce t -p 1 -f %p:%v", "-p names the one partition"),
        ("produce t -p 1 -J --repartition", "-p names the one partition"),
        ("produce t --repartition", "needs -J"),
        ("consume t -g g -o end -X auto.offset.reset=earliest", "contradicts"),
    ],
)
def test_a_contradiction_is_refused(shell, line, said):
    done = shell.run(*line.split())
    assert (done.returncode, done.stdout) == (2, b"")
    assert said in done.stderr.decode() and b"s3cret" not in done.stderr


def test_every_command_has_the_checks():
    def unchecked(command):
        if not isinstance(command, Command | Group):
            yield command.name
        for name in command.list_commands(None) if isinstance(command, Group) else ():
            yield from unchecked(command.get_command(None, name))

    assert list(unchecked(typer.main.get_command(app))) == []


def test_flags_that_agree_are_no_contradiction(node):
    address = node.environ["LOGD_BOOTSTRAP"]
    line = f"-b {address} produce t -b {address} --acks all -X acks=-1 -J -k a -F json"
    node.out(*line.split(), stdin=b'{"key": "a", "payload": "1"}')
    done = node.run(*line.split(), stdin=b'{"key": "b", "payload": "2"}')
    assert done.returncode == 1 and b"another key than -k" in done.stderr
    assert node.out("consume", "t", "-e") == b"1\n"


def test_a_look_at_a_topic_moves_no_group(node, monkeypatch):
    node.out("produce", "seen", "-k", "a", stdin=b"1\n")
    assert node.run("consume", "seen", "-e", "-X", "group.id=service").returncode == 2
    monkeypatch.setenv("LOGD_GROUP_ID", "service")
    assert node.out("get", "seen", "a") == node.out("consume", "seen", "-e") == b"1\n"
    assert node.out("group", "list", "-F", "name") == b""
