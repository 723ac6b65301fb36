"""No name, parameter, command, flag, setting, call or field of the last release goes unnoticed."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.compat.surface import listing

RELEASED = listing.read(Path(__file__).with_name("released.txt"))


@pytest.mark.essential
def test_what_is_missing_of_the_last_release_is_listed_as_removed():
    lines = Path(__file__).with_name("removed.txt").read_text().splitlines()
    listed = {line for line in lines if line and not line.startswith("#")}
    missing = set(listing.missing(RELEASED, listing.current()))
    advice = "restore these, or add them to removed.txt and their upgrade step to the changelog:"
    assert missing <= listed, "\n".join([advice, *sorted(missing - listed)])
    assert listed <= missing, "removed.txt lists what is not removed"


def test_the_file_has_every_kind():
    assert "1:value=" in RELEASED["call logd_client.Producer.send"]
    assert "sasl_mechanism=" in RELEASED["call logd_client.Producer"]
    assert "--dev" in RELEASED["command logd serve"]
    assert "LOGD__NODE__ID" in RELEASED["setting node.id"]
    assert "takes:ProduceRequest[]" in RELEASED["rpc logd.v1.Log.Produce"]
    assert RELEASED["message logd.v1.ProduceRequest"]


@pytest.mark.essential
def test_what_is_removed_moved_or_newly_required_is_missing():
    released = {"call gone": [], "call f": ["0:a", "1:b", "c=", "d"]}
    surface = {"call f": ["0:a=", "2:b", "c", "d", "e="], "call new": []}
    assert listing.missing(released, surface) == ["call gone", "call f: 1:b", "call f: c="]
