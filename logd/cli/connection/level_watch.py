"""Tells the user when a command raises the cluster's level, which rules out a rollback."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, Final

from logd_client._transport import methods
from logd_proto.v1 import access_pb2, admin_pb2
from logd_wire.errors import AuthenticationError, LogdError

from logd.cli.options import Invocation
from logd.model.levels import METADATA_VERSION, level_notice

if TYPE_CHECKING:
    from logd_client import Admin
    from logd_client._engine.admin.engine import AdminEngine

_ASK_MS: Final = 2_000


@contextmanager
def watch_level(invocation: Invocation, admin: Admin) -> Iterator[None]:
    """Say so if the level rises inside, also if the command then fails."""
    before = _level(admin)

    def report() -> None:
        # The command may have changed the password with which it logged in.
        with suppress(AuthenticationError):
            if 0 < before < METADATA_VERSION and (after := _level(admin)) > before:
                invocation.say(level_notice(before, after))

    try:
        yield
    except Exception:
        # Not `finally`: Ctrl-C and --timeout must not wait for another call.
        report()
        raise
    report()


def _level(admin: Admin) -> int:
    """0: not known. The command's own calls wait for the cluster, and report what is wrong."""
    try:
        return admin._life.run(_ask_level(admin._life.use()), "level")
    except AuthenticationError:
        # Going on would count as a second failed login.
        raise
    except LogdError:
        return 0


async def _ask_level(engine: AdminEngine) -> int:
    """Unlike `describe_cluster`, this does not retry, and does not wait for the controller."""
    ask = partial(engine.cluster.ask, timeout_ms=_ASK_MS)
    me = await ask(methods.WHO_AM_I, access_pb2.WhoAmIRequest())
    if me.mode != "open" and not me.super_user:
        # A call without the right would appear in `logd security denied`.
        right = access_pb2.CheckAccessRequest(
            principal=me.principal, operation="DESCRIBE", resource="CLUSTER"
        )
        if me.principal == "User:ANONYMOUS" or not (await ask(methods.CHECK_ACCESS, right)).allowed:
            return 0
    return int((await ask(methods.DESCRIBE_CLUSTER, admin_pb2.DescribeClusterRequest())).level)
