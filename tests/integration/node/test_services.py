"""An edge gets checks, rights and budgets from the services, without code of its own."""

from __future__ import annotations

import inspect

from logd_wire.errors import AuthError

from logd.groups import Commit, Heartbeat
from logd.node.caller import Caller, Operation
from logd.node.topics import Move
from logd.testing import run
from tests.integration.node.line_edge import answer

ANN = Caller("line:1", "ann")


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

        def describe_only(principal, operation, resource):
            if operation is not Operation.DESCRIBE:
                raise AuthError("no")

        node.broker.authorize = describe_only
        for line in ("PUT t c", "GET t 0"):
            assert await answer(node.services, ANN, line) == "AUTHORIZATION_FAILED"

    run(scenario)


#: Public methods without a caller: they add detail to the answer of an authorized operation.
DETAILS = {"name_of", "config_of", "settings_of", "partitions_of", "copies_of", "node_of"}
#: These authorize each batch and subscription, as the test above shows.
STREAMS = {"writer", "reader"}
#: Arguments that are looked at before the right is; "t" does for all others.
ARGUMENTS = {
    "caller": ANN,
    "said": Heartbeat("g", "m", 0),
    "commit": Commit("g", "", -1, ()),
    "moves": [Move("t", 0, [1])],
}


async def outcome_of(operation):
    names = inspect.signature(operation).parameters
    try:
        result = operation(**{name: ARGUMENTS.get(name, "t") for name in names})
        result = await result if inspect.isawaitable(result) else result
    except AuthError as error:
        return error
    return result[0] if isinstance(result, list) and result else result


def test_every_operation_refuses_a_caller_without_rights():
    def refuse(principal, operation, resource):
        raise AuthError(principal)

    async def scenario(cluster):
        node = cluster.processes[1].node
        node.broker.authorize = refuse
        operations = [
            method
            for service in vars(node.services).values()
            for name, method in inspect.getmembers(service, inspect.ismethod)
            if not name.startswith("_") and name not in DETAILS | STREAMS
        ]
        assert operations
        for operation in operations:
            outcome = await outcome_of(operation)
            assert isinstance(outcome, AuthError), operation
            assert outcome.message == "ann"

    run(scenario)
