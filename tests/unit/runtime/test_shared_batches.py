"""A batch's encoding and decoding are shared only for equal records, and few are kept."""

from logd_wire import WireRecord, decode_batch, encode_batch

from logd.runtime.messages.shared_batches import (
    KEPT_MAX,
    SHARED_BYTES_MAX,
    SharedDecoder,
    SharedEncoder,
)

A, B, C = WireRecord(0, 1, None, b"a"), WireRecord(1, 1, None, b"b"), WireRecord(1, 1, None, b"c")
LARGE = A._replace(value=bytes(SHARED_BYTES_MAX))


def test_only_equal_records_share_an_encoding():
    encode = SharedEncoder().encode
    assert encode([A, B], 999) is encode([A, B], 999)
    assert decode_batch((kept := encode([A, C], 999)).build()) == [A, C]
    assert encode([LARGE], 999) is not encode([LARGE], 999)
    for count in range(KEPT_MAX):
        encode([B] * (count + 1), 999)
    assert encode([A, C], 999) is not kept


def test_only_equal_records_share_a_decoding():
    decoder = SharedDecoder(decode_batch)

    def decoded(*records):
        producers = [{"producer_id": n, "producer_epoch": 0, "base_sequence": n} for n in range(3)]
        return [decoder.decode(encode_batch(records, **each)) for each in producers]

    _, second, third = decoded(A, B)
    assert second is third
    assert (kept := decoded(A, C)) == [[A, C]] * 3
    _, second, third = decoded(LARGE)
    assert second is not third
    for at_ms in range(KEPT_MAX):
        assert decoded(later := A._replace(timestamp=at_ms)) == [[later]] * 3
    assert decoded(A, C)[2] is not kept[2]
