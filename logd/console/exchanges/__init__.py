"""The page of exchanges and bindings, and publishing."""

from __future__ import annotations

from typing import Final

from logd.console.exchanges import page
from logd.console.web import get, post

ROUTES: Final = [get("/exchanges", page.exchanges), post("/exchanges/publish", page.publish)]
