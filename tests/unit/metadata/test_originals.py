"""The originals of imported definitions in the metadata."""

import pytest
from logd_wire.errors import InvalidRequestError

from logd.metadata import ClusterImage, image_records, replay
from logd.metadata.records import ClusterFormed, LevelRaised
from logd.metadata.topology import SetOriginals, change_topology
from logd.model.levels import ORIGINALS_LEVEL
from logd.model.originals import CHANGE_BYTES_MAX, ORIGINALS_BYTES_MAX, Original

EMPTY = replay(ClusterImage(), [ClusterFormed(b"c" * 16), LevelRaised(ORIGINALS_LEVEL)])


def stored(image, *originals):
    return replay(image, change_topology(image, None, SetOriginals(originals, b"")).records)


def test_a_snapshot_has_the_originals_and_their_text_shows_no_secret():
    image = stored(EMPTY, original := Original("k", '{"uri": "tea"}'))
    assert replay(ClusterImage(), image_records(image)).topology.originals == {"k": original}
    assert "tea" not in repr(original)
    assert stored(image, Original("k")).topology == EMPTY.topology


@pytest.mark.parametrize("text", ["[]", "{", "{}".ljust(CHANGE_BYTES_MAX)], ids=len)
def test_a_bad_original_is_refused(text):
    with pytest.raises(InvalidRequestError):
        stored(EMPTY, Original("k", text))


def test_the_originals_of_a_cluster_are_bounded():
    image, text = EMPTY, "{}".ljust(CHANGE_BYTES_MAX - 100)
    for number in range(ORIGINALS_BYTES_MAX // CHANGE_BYTES_MAX):
        image = stored(image, Original(str(number), text))
    with pytest.raises(InvalidRequestError, match="limit"):
        stored(image, Original("more", text))
    assert "more" in stored(stored(image, Original("0")), Original("more", text)).topology.originals
