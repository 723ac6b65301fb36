"""Every page and action of the console. The first route that matches is taken."""

from __future__ import annotations

from typing import Final

from logd.console import exchanges, groups, logins, overview, queues, schemas, topics

ROUTES: Final = [
    *logins.ROUTES,
    *queues.ROUTES,
    *exchanges.ROUTES,
    *overview.ROUTES,
    *topics.ROUTES,
    *schemas.ROUTES,
    *groups.ROUTES,
]
