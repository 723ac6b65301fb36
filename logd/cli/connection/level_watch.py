"""Tells the user when a command raises the cluster's level, which rules out a rollback."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Final

from logd_wire.errors import AuthenticationError, LogdError

from logd.cli.options import Invocation
from logd.model.levels import METADATA_VERSION, level_notice

if TYPE_CHECKING:
    from logd_client import Admin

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
        return admin._life.run(admin._life.use().visible_level(_ASK_MS), "level")
    except AuthenticationError:
        # Going on would count as a second failed login.
        raise
    except LogdError:
        return 0
