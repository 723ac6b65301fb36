"""The pages of consumer groups.

pages   `/groups`, `/groups/NAME`, and the deletion of a group
seek    the move of a group, and its preview
"""

from __future__ import annotations

from logd.console.groups import pages, seek
from logd.console.web import get, post

ROUTES = [
    get("/groups", pages.groups_page, live_s=5),
    get("/groups/{name}", pages.group_page, live_s=2),
    get("/groups/{name}/seek", seek.preview),
    post("/groups/{name}/seek", seek.seek),
    post("/groups/{name}/delete", pages.delete),
]
