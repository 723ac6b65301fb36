"""The list of groups, the page of one, and its deletion."""

from __future__ import annotations

import asyncio

from logd.console.sampling import activity
from logd.console.web import PageRequest, Response, command_on
from logd.reports.groups import group_document


async def groups_page(request: PageRequest) -> Response:
    """`/groups`. The lags are those of the latest sample."""
    groups = await request.admin.list_groups()
    seen = await activity(request)
    text = request.text("q").casefold()
    groups = [each for each in groups if text in each.group_id.casefold()]
    if topic := request.text("topic"):
        readers = {name for name, figures in seen.groups.items() if topic in figures.topics}
        groups = [each for each in groups if each.group_id in readers]
    if request.text("sort") == "lag":
        lags = {name: figures.lag or 0 for name, figures in seen.groups.items()}
        groups.sort(key=lambda each: -lags.get(each.group_id, 0))
    return request.page("groups/list.html", paged=request.paged(groups), seen=seen)


async def group_page(request: PageRequest) -> Response:
    """`/groups/NAME`."""
    name = request.path["name"]
    group, lags = await asyncio.gather(
        request.admin.describe_group(name), request.admin.group_lag(name)
    )
    seen = await activity(request)
    return request.page(
        "groups/group.html",
        group=group,
        document=group_document(group, lags),
        paged=request.paged(lags),
        clients={each.member_id: each.instance_id or each.client_id for each in group.members},
        figures=seen.groups.get(name),
        seen=seen,
    )


async def delete(request: PageRequest) -> Response:
    name = (await request.admin.describe_group(request.path["name"])).group_id
    await request.require("DELETE", "group", name)
    shown = command_on(("group", "delete"), name)
    if ask := request.confirm(
        f"Delete group {name}?",
        "Its committed offsets are lost. Its next member begins where auto_offset_reset says.",
        command=shown,
        button="Delete group",
    ):
        return ask
    await request.admin.delete_group(name)
    return request.done(f"Deleted group {name}.", to=request.url("groups"), command=shown)
