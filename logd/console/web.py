"""What a section of the console imports."""

from __future__ import annotations

from starlette.responses import Response

from logd.console.clients import Clients
from logd.console.problems import Problem
from logd.console.streaming import Update
from logd.console.visit import Paged, Route, Visit, get, post
from logd.reports.commands import command, command_on, quoted

__all__ = [
    "Clients",
    "Paged",
    "Problem",
    "Response",
    "Route",
    "Update",
    "Visit",
    "command",
    "command_on",
    "get",
    "post",
    "quoted",
]
