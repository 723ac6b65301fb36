"""`logd topic repair` on a real node whose only copy of a batch is damaged."""

from __future__ import annotations

import json
from pathlib import Path

from tests.integration.cli.conftest import Shell
from tests.support.nodes import RealNode


def test_a_lost_range_is_named_and_given_up_only_on_request(shell: Shell, tmp_path: Path) -> None:
    with RealNode(tmp_path / "data") as node:
        shell.environ["LOGD_BOOTSTRAP"] = node.address
        shell.out("topic", "create", "t")
        for line in (b"lost\n", b"kept\n"):
            shell.out("produce", "t", stdin=line)
        node.stop()
        [segment] = tmp_path.glob("data/partitions/*/*.log")
        segment.write_bytes(segment.read_bytes().replace(b"lost", b"LOST"))
        node.start()
        assert b"logd topic repair" in shell.run("consume", "t", "-e").stderr
        assert b"logd topic repair" in shell.run("cluster", "health").stdout
        listed = shell.run("topic", "repair", "t")
        assert listed.returncode == 1
        assert b"0 to 0" in listed.stdout and b"--accept-data-loss" in listed.stderr
        [told] = json.loads(shell.out("topic", "repair", "t", "--accept-data-loss", "-F", "json"))
        assert (told["lost"], told["given_up"]) == ([], [{"start_offset": 0, "end_offset": 1}])
        assert shell.run("consume", "t", "-e").stdout == b"kept\n"
        assert shell.run("topic", "repair", "t", "-p", "7").returncode == 4
