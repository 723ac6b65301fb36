"""The list of groups, the page of one, and its deletion."""

from __future__ import annotations

import asyncio

from logd.console.sampling import activity
from logd.console.web import Response, Visit, command_on
from logd.reports.groups import group_document


async def groups_page(visit: Visit) -> Response:
    """`/groups`. The lags are those of the latest sample."""
    groups = await visit.admin.list_groups()
    seen = await activity(visit)
    text = visit.text("q").casefold()
    groups = [each for each in groups if text in each.group_id.casefold()]
    if topic := visit.text("topic"):
        readers = {name for name, figures in seen.groups.items() if topic in figures.topics}
        groups = [each for each in groups if each.group_id in readers]
    if visit.text("sort") == "lag":
        lags = {name: figures.lag or 0 for name, figures in seen.groups.items()}
        groups.sort(key=lambda each: -lags.get(each.group_id, 0))
    return visit.page("groups/list.html", paged=visit.paged(groups), seen=seen)


async def group_page(visit: Visit) -> Response:
    """`/groups/NAME`."""
    name = visit.path["name"]
    group, lags = await asyncio.gather(
        visit.admin.describe_group(name), visit.admin.group_lag(name)
    )
    seen = await activity(visit)
    return visit.page(
        "groups/group.html",
        group=group,
        document=group_document(group, lags),
        paged=visit.paged(lags),
        clients={each.member_id: each.instance_id or each.client_id for each in group.members},
        figures=seen.groups.get(name),
        seen=seen,
    )


async def delete(visit: Visit) -> Response:
    name = (await visit.admin.describe_group(visit.path["name"])).group_id
    await visit.require("DELETE", "group", name)
    shown = command_on(("group", "delete"), name)
    if ask := visit.confirm(
        f"Delete group {name}?",
        "Its committed offsets are lost. Its next member begins where auto_offset_reset says.",
        command=shown,
        button="Delete group",
    ):
        return ask
    await visit.admin.delete_group(name)
    return visit.done(f"Deleted group {name}.", to=visit.url("groups"), command=shown)
