"""A flag without effect is refused. One of Kafka's settings is named, and the command runs."""

import pytest

from logd.cli.commands import group


@pytest.fixture(scope="module", autouse=True)
def _topics(node):
    node.out("topic", "create", "t")
    node.out("queue", "create", "q")


@pytest.mark.parametrize(
    ("command", "flags", "words"),
    [
        ("produce t -J", "-Z", "-Z has no effect"),
        ("queue add q task", "-X transactional.id=a", "-X transactional.id has no effect"),
        ("topic create t --if-not-exists", "-c compression.lz4.level=1", "level has no effect"),
        ("queue create q --if-not-exists", "-c compression.type=lz4", "type has no effect"),
        ("topic alter q -c retention.ms=-1", "-c compression.type=lz4", "type has no effect"),
        ("whoami --local {data}", "-b {address}", "-b has no effect with --local"),
        ("whoami --local {data}", "-X sasl.username=ann", "-X has no effect with --local"),
        ("cluster health --local --up -b {address}", "--admin {address}", "--admin has no effect"),
        ("group lag --fail-over 5", "--watch", "--fail-over has no effect"),
    ],
)
def test_a_flag_without_effect_is_named(node, monkeypatch, command, flags, words):
    data = f"{node.environ['XDG_CONFIG_HOME']}/data"
    monkeypatch.setenv("LOGD__NODE__DATA_DIR", data)
    monkeypatch.setattr(group, "_again", lambda _watch, show: show())

    def said(line, code):
        done = node.run(*line.format(data=data, address=node.environ["LOGD_BOOTSTRAP"]).split())
        assert done.returncode == code, done.stderr
        return done.stderr.decode()

    assert "logd: " not in said(command, 0)
    is_kafkas = flags.startswith("-c")
    assert said(f"{command} {flags}", 0 if is_kafkas else 2).count(words) == 1


def test_a_schema_without_a_database_is_refused_before_a_restore(node, tmp_path):
    done = node.run("backup", "restore", str(tmp_path), "--schema", "shop")
    assert b"--schema has no effect without --database" in done.stderr
