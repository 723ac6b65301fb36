"""`/cluster`: nodes with their disks, leaders and replicas; users and rules; transactions."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Sequence
from typing import Any, Final, NamedTuple, TypeVar

from logd_wire.errors import AuthError, LogdError
from logd_wire.platform.clock import wall_ms
from logd_wire.words import counted

from logd.console.sampling import activity
from logd.console.web import PageRequest, Problem, Response
from logd.reports.activity import Activity, Total
from logd.reports.attention import CERTIFICATE_MS_MIN, is_disk_low
from logd.reports.diagnosis import hidden_count, problems_of
from logd.reports.health import is_hanging, partition_problems
from logd.reports.nodes import states_of
from logd.reports.partitions import moving_in_words
from logd.reports.security import security_document

T = TypeVar("T")

#: The lists of the page. `?show=` pages through one.
_LISTS: Final = ("partitions", "transactions", "users", "rules")
_FIRST_ROWS: Final = 10
#: A list that waits for a lost node must not hold back the page that names that node.
_LIST_S: Final = 3.0


class _Listed(NamedTuple):
    """The rows of one list, or why there are none."""

    rows: Sequence[Any] = ()
    problem: str = ""
    refused: bool = False


async def cluster(request: PageRequest) -> Response:
    """The page. A list that cannot be read says so, and leaves the rest to be shown."""
    show = request.text("show")
    if show and show not in _LISTS:
        raise Problem(404, "The cluster has no such list.", hint=f"It has {', '.join(_LISTS)}.")
    seen, admin = await activity(request), request.admin
    if (failure := seen.failures.get("cluster")) and (failure.refused or seen.cluster is None):
        raise failure.error.with_traceback(None)

    async def security() -> list[dict[str, Any]]:
        return [security_document(await admin.describe_security())]

    users, rules, secured = await asyncio.gather(
        _listed(admin.list_users()), _listed(admin.list_acls()), _listed(security())
    )
    lists = {
        "partitions": _sampled(seen, "topics", _troubled(seen)),
        "transactions": _sampled(
            seen, "transactions", sorted(seen.transactions, key=lambda t: t.start_time_ms or 0)
        ),
        "users": users,
        "rules": rules,
    }
    now_ms, nodes, info = wall_ms(), seen.nodes(), seen.cluster
    sizes = [each.size_bytes for each in nodes if each.size_bytes is not None]
    return request.page(
        "overview/cluster.html",
        seen=seen,
        counted=counted,
        nodes=nodes,
        stored=sum(sizes) if sizes else None,
        partitions=_partitions(seen),
        hidden=hidden_count(info) if info else 0,
        hidden_problems=list(partition_problems((), info)) if info else [],
        show=show,
        lists=lists,
        paged=request.paged(lists[show].rows) if show else None,
        first_rows=_FIRST_ROWS,
        security=secured.rows[0] if secured.rows else None,
        states=states_of(info.members) if info else {},
        now_ms=now_ms,
        renew_before_ms=now_ms + CERTIFICATE_MS_MIN,
        is_disk_low=is_disk_low,
        is_hanging=is_hanging,
        problems_of=problems_of,
        moving_in_words=moving_in_words,
    )


def _partitions(seen: Activity) -> Total:
    visible = [each.partitions for each in seen.topics.values()]
    if seen.cluster and seen.cluster.hidden and seen.knows("topics"):
        return Total(sum(visible) + seen.cluster.hidden.total, is_whole=True)
    return seen.total("topics", visible)


def _troubled(seen: Activity) -> list[Any]:
    """Topic and partition, those without a leader first."""
    found = [(topic, part) for topic in seen.troubled for part in topic.partitions]
    return sorted(found, key=lambda each: (each[1].leader is not None, each[0].internal))


def _sampled(seen: Activity, part: str, rows: Sequence[Any]) -> _Listed:
    failure = seen.failures.get(part)
    if failure:
        return _Listed((), failure.message, failure.refused)
    return _Listed(rows) if part in seen.sampled else _Listed((), "no answer yet")


async def _listed(call: Awaitable[Sequence[T]]) -> _Listed:
    try:
        return _Listed(await asyncio.wait_for(call, _LIST_S))
    except LogdError as error:
        return _Listed((), error.message, isinstance(error, AuthError))
    except TimeoutError:
        return _Listed((), f"no answer within {_LIST_S:g} s")
