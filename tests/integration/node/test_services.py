"""An edge gets checks, rights and budgets from the services, without code of its own."""

from __future__ import annotations

import inspect
from types import SimpleNamespace

from logd_wire.errors import AuthError

from logd.groups import Commit, Heartbeat
from logd.metadata import SetUser
from logd.model.policies import checked_policy
from logd.model.topology import Binding
from logd.node.services.topics import Move
from logd.testing import run
from tests.integration.node.line_edge import answer
from tests.support.rights import ANN, NOBODY, secure


def test_a_small_edge_produces_and_fetches():
    async def scenario(cluster):
        await cluster.create_topic("t", partitions=1)
        node = cluster.processes[1].node
        await node.services.groups.find(ANN, "g")
        for line, expected in {
            "PUT t a": "0",
            "PUT t b": "1",
            "GET t 1": "b",
            "GET t 9": "OFFSET_OUT_OF_RANGE",
            "GET t -1": "INVALID_REQUEST",
            "PUT .. a": "INVALID_TOPIC_NAME",
            "PUT __consumer_offsets a": "INVALID_REQUEST",
        }.items():
            assert await answer(node.services, ANN, line) == expected, line
        assert [budget.held for budget in node.broker.budgets.values()] == [0, 0]

        await secure(cluster, "DESCRIBE topic t")
        for line in ("PUT t c", "GET t 0"):
            assert await answer(node.services, ANN, line) == "AUTHORIZATION_FAILED"

    run(scenario)


#: These add detail to the answer of an authorized operation, or serve the node itself.
DETAILS = {
    "name_of",
    "queue_name_of",
    "config_of",
    "settings_of",
    "partitions_of",
    "copies_of",
    "node_of",
    "leader_in",
    "new_member_id",
    "new_connection",
    "wait_loaded",
    "permitted",
    "follow",
    "own_denials",
    "bindings_of",
    "quick_counts",
    "trace",
    "new_owner",
    "release",
    "shared_budget",
    "calendar_offset_ms",
    "partition_wait",
    "wait_until_open",
    "throttle",
    "tally",
    "create_delay_queue",
}
#: These authorize each batch, message and subscription, as the test above and
#: tests/integration/amqp/test_connections.py show.
STREAMS = {"writer", "reader", "poller", "session"}
#: Details of the management API, whose login tests/security/test_management_api.py checks.
AFTER_HTTP_LOGIN = {"check_current", "disk_alarms", "stats", "tags"}
#: The AMQP edge and other nodes call these, for no client.
FOR_THE_NODE = {"listed", "byte_rates", "tell"}
IN_GROUP = SimpleNamespace(group_id="g")
#: Arguments that are looked at before the right is; "t" does for all others.
ARGUMENTS = {
    "caller": NOBODY,
    "change": SetUser("ann"),
    "request_id": b"",
    "sender": IN_GROUP,
    "request": SimpleNamespace(group_id="g", sender=IN_GROUP),
    "said": Heartbeat("g", "m", 0),
    "commit": Commit("g", "", -1, ()),
    "attach": SimpleNamespace(topic_id=bytes(16), partition=0),
    "moves": [Move("t", 0, [1])],
    "binding": Binding("t", "t", "t"),
    "kind": "direct",
    "arguments": {},
    "assignment": (),
    "config": {},
    "policy": checked_policy("/", "p", "t", {"max-length": 1}),
    "count_ms": 0,
    "partitions": (),
}


async def outcome_of(operation, arguments):
    names = inspect.signature(operation).parameters
    try:
        result = operation(**{name: arguments.get(name, "t") for name in names})
        result = [each async for each in result] if inspect.isasyncgen(result) else result
        result = await result if inspect.isawaitable(result) else result
    except AuthError as error:
        return error
    if isinstance(result, dict):
        result = list(result.values())
    return result[0] if isinstance(result, list) and result else result


def test_every_operation_refuses_a_caller_without_rights():
    async def scenario(cluster):
        node = cluster.processes[1].node
        await secure(cluster)
        operations = [
            method
            for kind, service in vars(node.services).items()
            if kind not in ("logins", "connections")  # both come before a caller has rights
            for name, method in inspect.getmembers(service, inspect.ismethod)
            if not name.startswith("_") and name not in DETAILS | STREAMS
            if (kind, name) != ("topology", "counts")  # a detail, unlike that of the queues
            if (kind, name) != ("policies", "counts")  # a detail of `visible`
            if kind != "monitoring" or name not in AFTER_HTTP_LOGIN
            if kind != "status" or name not in FOR_THE_NODE
            if (kind, name) != ("records", "look_up_all")  # each of its lookups has a caller
            if (kind, name) != ("schemas", "close")  # the node calls it at its stop
        ]
        assert operations
        arguments = {**ARGUMENTS, "wait": node.services.records.partition_wait()}
        for operation in operations:
            outcome = await outcome_of(operation, arguments)
            assert isinstance(outcome, AuthError), operation

    run(scenario)
