"""The throttle rates of brokers, which reassignment tools set, read back and delete."""

from logd.kafka.errors import Code
from logd.model.throttle_rates import THROTTLE_RATES
from logd.runtime.quorum.image_codec import decode_image, encode_image
from tests.integration.kafka.test_admin import APPEND, BROKER, DELETE, SET, described, listed

FOLLOWER, LEADER, DIRS = THROTTLE_RATES
OWN, OF_ALL = 2, 3


async def alter(client, broker, rates, operation=SET, **fields):
    """Without an operation, it replaces the broker's rates."""
    api, configs = "AlterConfigs", listed(rates)
    if operation is not None:
        api = "IncrementalAlterConfigs"
        configs = [each | {"config_operation": operation} for each in configs]
    asked = [{"resource_type": BROKER, "resource_name": broker, "configs": configs}]
    [result] = (await client.call(api, 1, resources=asked, **fields))["responses"]
    return result["error_code"]


async def rates_of(client, broker):
    found = await described(client, BROKER, broker, list(THROTTLE_RATES))
    return {name: entry[:2] for name, entry in found.items()}


async def test_rates_are_set_reported_and_deleted_with_one_warning(kafka, caplog):
    client = await kafka.connect()
    for broker in ("1", "", "7"):
        assert not await alter(client, broker, dict.fromkeys(THROTTLE_RATES), DELETE)
    assert not await alter(client, "1", {DIRS: "1"}, validate_only=True)
    assert "has no effect" not in caplog.text
    assert not await alter(client, "", {LEADER: "5", FOLLOWER: "6"})
    assert not await alter(client, "1", {LEADER: "7"})
    assert await rates_of(client, "1") == {LEADER: ("7", OWN), FOLLOWER: ("6", OF_ALL)}
    assert caplog.text.count(f"{LEADER} has no effect: set replication.move_bytes_per_second") == 1
    image = kafka.node.broker.image
    assert decode_image(encode_image(image)).throttle_rates == image.throttle_rates

    assert not await alter(client, "", {DIRS: "8"}, operation=None)
    assert await rates_of(client, "") == {DIRS: ("8", OF_ALL)}
    assert not await alter(client, "", {}, operation=None)
    assert not await alter(client, "1", {LEADER: None}, DELETE)
    assert await rates_of(client, "1") == {}


async def test_a_bad_request_changes_nothing(kafka):
    client = await kafka.connect()
    for broker, rates, operation, code in [
        ("1", {"log.dirs": "/x"}, SET, Code.INVALID_REQUEST),
        ("1", {"log.dirs": "/x"}, None, Code.INVALID_REQUEST),
        ("1", {"log.dirs": None}, DELETE, Code.INVALID_REQUEST),
        ("1", {FOLLOWER: "-1"}, SET, Code.INVALID_CONFIG),
        ("1", {FOLLOWER: "fast"}, None, Code.INVALID_CONFIG),
        ("1", {FOLLOWER: None}, SET, Code.INVALID_CONFIG),
        ("1", {}, APPEND, Code.INVALID_CONFIG),
        ("7", {}, SET, Code.INVALID_REQUEST),
        ("one", {}, DELETE, Code.INVALID_REQUEST),
    ]:
        assert await alter(client, broker, {LEADER: "1"} | rates, operation) == code
    assert not kafka.node.broker.image.throttle_rates
