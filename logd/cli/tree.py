"""The commands of `logd`, each imported and built when it is asked for."""

from __future__ import annotations

import copy
import inspect
from collections.abc import Callable, Iterator, Mapping
from functools import cache, partial
from importlib import import_module
from typing import Any, Final

import typer
from typer.models import CommandInfo

#: Where each command is made: module and name in it.
_PLACES: Final = {
    "serve": "logd.cli.commands.serve:serve",
    "console": "logd.cli.commands.console:console",
    "produce": "logd.cli.commands.produce:produce",
    "consume": "logd.cli.commands.consume:consume",
    "export": "logd.cli.commands.export:export",
    "get": "logd.cli.commands.get:get",
    "top": "logd.cli.commands.top:app",
    "whoami": "logd.cli.commands.security:whoami",
    "version": "logd.cli.commands.version:version",
    "help": "logd.cli.commands.help:show_help",
    "dev": "logd.cli.commands.dev:app",
    "topic": "logd.cli.commands.topic:app",
    "group": "logd.cli.commands.group:app",
    "transaction": "logd.cli.commands.transaction:app",
    "schema": "logd.cli.commands.schema:app",
    "queue": "logd.cli.commands.queue:app",
    "exchange": "logd.cli.commands.exchange:app",
    "policy": "logd.cli.commands.policy:app",
    "quota": "logd.cli.commands.quota:app",
    "definitions": "logd.cli.commands.definitions:app",
    "worker": "logd.cli.commands.worker:app",
    "outbox": "logd.cli.commands.outbox:app",
    "cluster": "logd.cli.commands.cluster:app",
    "backup": "logd.cli.commands.backup:app",
    "tier": "logd.cli.commands.tier:app",
    "mirror": "logd.cli.commands.mirror:app",
    "config": "logd.cli.commands.cluster:config_app",
    "user": "logd.cli.commands.user:app",
    "acl": "logd.cli.commands.acl:app",
    "security": "logd.cli.commands.security:app",
    "profile": "logd.cli.commands.profile:app",
    "bench": "logd.cli.commands.bench:app",
    "log": "logd.cli.commands.log:app",
    "node": "logd.cli.commands.node:app",
    "raft": "logd.cli.commands.raft:app",
    "tls": "logd.cli.commands.tls:app",
}


class _Commands(Mapping[str, Any]):
    """The commands of a group. Building all of them takes longer than most need to run."""

    def __init__(self, builders: Mapping[str, Callable[[], Any]]) -> None:
        self._builders = {name: cache(build) for name, build in builders.items()}

    def __getitem__(self, name: str) -> Any:
        return self._builders[name]()

    def __iter__(self) -> Iterator[str]:
        return iter(self._builders)

    def __len__(self) -> int:
        return len(self._builders)


def _command(declared: CommandInfo) -> Any:
    if function := declared.callback:
        # Typer would evaluate each annotation four times.
        function.__annotations__ = inspect.get_annotations(function, eval_str=True)
    alone = typer.Typer(add_completion=False, rich_markup_mode=None)
    alone.registered_commands = [declared]
    return typer.main.get_command(alone)


def _top_level(place: str) -> Any:
    module, _, attribute = place.partition(":")
    app = copy.copy(getattr(import_module(module), attribute))
    declared, app.registered_commands = app.registered_commands, []
    if not app.info.name:
        return _command(*declared)
    group: Any = typer.main.get_group(app)
    group.commands = _Commands({each.name: partial(_command, each) for each in declared})
    return group


COMMANDS: Final = _Commands({name: partial(_top_level, place) for name, place in _PLACES.items()})
