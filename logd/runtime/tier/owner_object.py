"""The object that says who may change a cluster's folders: a token, then a line for each heir.

0.6.0 takes the whole content for the token. One line more therefore stops all its deletions.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from logd_wire.errors import OutcomeUnknownError

from logd.runtime.tier.folders import cluster_of
from logd.runtime.tier.requests import Requests

#: The owner renews its token meanwhile, and others may attach its topics.
_SWAPS_MAX: Final = 5


class Owner(NamedTuple):
    """The content of an owner object, and the tag of its version. None: there is none."""

    token: str | None
    #: By folder, that of the topic which has taken it over. No entry is ever changed or removed.
    heirs: Mapping[str, str]
    tag: str | None

    @property
    def content(self) -> bytes:
        return "\n".join([self.token or "", *map(" ".join, self.heirs.items())]).encode()


async def read_owner(bucket: Requests, key: str) -> Owner:
    if (found := await bucket.read_tagged(key)) is None:
        return Owner(None, {}, None)
    token, *lines = found[0].decode(errors="replace").split("\n")
    return Owner(token or None, dict(line.partition(" ")[::2] for line in lines), found[1])


async def hand_over(bucket: Requests, folder: str, heir: str) -> str:
    """Give a folder this heir unless it has one, and return the one that it has then."""
    key = f"{cluster_of(folder)}/owner"
    for _ in range(_SWAPS_MAX):
        owner = await read_owner(bucket, key)
        if folder in owner.heirs:
            return owner.heirs[folder]
        after = owner._replace(heirs={**owner.heirs, folder: heir})
        if await bucket.swap(key, after.content, owner.tag):
            return heir
    raise OutcomeUnknownError(
        f"the bucket refuses each conditional put of {key}",
        hint="check that the server and any proxy obey If-Match",
        retriable=False,
    )
