"""Backups of earlier releases, in their directory and copied to a bucket."""

import json
import subprocess

import pytest

from logd.backups.store import DirectoryStore
from tests.integration.cli.conftest import Shell, clean_environ
from tests.support.nodes import RealNode, installed_environment
from tests.support.releases import release
from tests.support.s3 import minio

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]


@pytest.mark.parametrize("level", [13, 16, 18])
def test_a_backup_of_a_release_is_restored_and_continued(level, tmp_path):
    python, directory = release(level), tmp_path / "backup"
    first, second = b"first\n" * 1_000, b"second\n"

    def earlier(*words, stdin=b""):
        command = [python, "-m", "logd", *words, "-b", node.address]
        subprocess.run(command, input=stdin, cwd=tmp_path, env=installed_environment(), check=True)

    def restored(target, name):
        with RealNode(tmp_path / name) as new:
            shell.out("backup", "restore", target, "-b", new.address)
            return shell.out("consume", "t", "-e", "-b", new.address)

    with minio(tmp_path / "minio") as server:
        shell, node = Shell(clean_environ(tmp_path) | server.env), RealNode(tmp_path / "earlier")
        node.installation = python
        with node:
            earlier("topic", "create", "t")
            earlier("produce", "t", "-p", "0", stdin=first)
            earlier("backup", "create", directory)
            earlier("produce", "t", "-p", "0", stdin=second)
            for each in DirectoryStore(directory).list():
                server.store().put(each.key, (directory / each.key).read_bytes())
            for kind, target in {"directory": str(directory), "bucket": server.url()}.items():
                assert restored(target, f"{kind}-1") == first
        node.installation = None
        with node:
            for kind, target in {"directory": str(directory), "bucket": server.url()}.items():
                made = shell.out("backup", "create", target, "-F", "json", "-b", node.address)
                assert 0 < json.loads(made)["copied_bytes"] < 200
                assert restored(target, f"{kind}-2") == first + second
