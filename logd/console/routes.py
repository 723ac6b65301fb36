"""Every page and action of the console. The first route that matches is taken."""

from __future__ import annotations

from typing import Final

from logd.console import groups, logins, topics

ROUTES: Final = [
    *logins.ROUTES,
    *topics.ROUTES,
    *groups.ROUTES,
]
