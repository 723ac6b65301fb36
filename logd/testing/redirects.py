"""Leads an application's own clients to a test's real node, so that they reach no other."""

from __future__ import annotations

import os
from collections.abc import Container, Iterator
from contextlib import contextmanager
from typing import Any, Final

from logd_client._jobs.app import BaseApp
from logd_client._redirect import Redirect
from logd_wire.errors import ConfigError
from logd_wire.security_names import DOTTED

_VARIABLE: Final = "LOGD_BOOTSTRAP"


@contextmanager
def clients_redirected(target: str, *, spared: Container[str]) -> Iterator[None]:
    """Clients that start inside the block connect to `target` for any address but the `spared`."""

    def target_of(address: str) -> str | None:
        return None if address != target and address in spared else target

    rule, variable = Redirect.target_of, os.environ.get(_VARIABLE)
    Redirect.target_of, os.environ[_VARIABLE] = target_of, target
    try:
        yield
    finally:
        Redirect.target_of = rule
        if variable is None:
            os.environ.pop(_VARIABLE, None)
        else:
            os.environ[_VARIABLE] = variable


@contextmanager
def app_redirected(app: BaseApp[Any], target: str) -> Iterator[None]:
    """Replace the options of `app`, from which the children of its worker take theirs."""
    if not isinstance(app, BaseApp):
        raise ConfigError(
            f"connect takes logd's Apps, not a {type(app).__name__}",
            hint="leave it out: other clients that start inside the block reach the node too",
        )
    before = app._connection
    options = {**before.options, **dict.fromkeys(DOTTED), "security_protocol": "PLAINTEXT"}
    app._connection = before.with_options({**options, "bootstrap_servers": target})
    try:
        yield
    finally:
        life, app._connection = app._connection.life, before
        life.close_later()
        life.wait_closed()
