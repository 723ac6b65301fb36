"""What a section of the console imports."""

from __future__ import annotations

from starlette.responses import Response

from logd.console.clients import Clients
from logd.console.page_request import Paged, PageRequest, Route, get, post
from logd.console.problems import Problem
from logd.console.streaming import Update
from logd.reports.commands import command, command_on, quoted

__all__ = [
    "Clients",
    "PageRequest",
    "Paged",
    "Problem",
    "Response",
    "Route",
    "Update",
    "command",
    "command_on",
    "get",
    "post",
    "quoted",
]
