"""Decides whether this cluster may change its tier, or whether it is a copy of the one that may.

    commit a fresh token -> swap it into the owner object -> commit that it is the only one

A copy has the cluster's id and its tokens of that moment. Only one of the two can replace the
owner object, and the other one's tokens are foreign from then on.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from logd_wire.errors import InvalidConfigError, LogdError, OutcomeUnknownError

from logd.metadata.tier import ClaimTier
from logd.metadata.tier_records import TierClaimed
from logd.runtime.quorum.levels import wait_for_metadata
from logd.runtime.tier.context import RETRY_MS, TierContext, owner_key, wrong_location
from logd.runtime.tier.requests import Requests

_logger = logging.getLogger("logd.tier")

_CHECK_MS: Final = 60_000
_DOUBT_MS: Final = 10_000
#: A copy of a running cluster is harmless from the next token on.
_RENEW_MS: Final = 600_000


class Ownership:
    """This node's knowledge of who owns the tier, and the controller's renewal of the token.

    `path` is that of the data directory. `has_left` says whether the whole cluster has moved away
    from a peer address.
    """

    def __init__(self, context: TierContext, path: str, has_left: Callable[[str], bool]) -> None:
        self._context = context
        self._path = path
        self._has_left = has_left
        #: As of the last check; neither holds before the first.
        self.is_owned = False
        self.doubt = ""
        self._checked: TierClaimed | None = None
        self._check_ms = self._renew_ms = 0
        self._renewed_for: object = None
        #: A token of this process that the bucket is not known to have.
        self._drawn = ""
        self._claiming = asyncio.Lock()

    async def tend(self, term: int | None) -> None:
        """Do what is due. `term`: in which this node is the controller, if it is."""
        context = self._context
        if (bucket := context.bucket) is None:
            self.is_owned, self.doubt = False, ""
            return
        now_ms = context.clock.monotonic_ms()
        occasion = term, context.metadata.image.tier.claim.location
        try:
            if term is not None and (occasion != self._renewed_for or now_ms >= self._renew_ms):
                await self._claim(bucket, by_force=False)
                self._renewed_for, self._renew_ms = occasion, now_ms + _RENEW_MS
            if now_ms >= self._check_ms or self._checked != context.metadata.image.tier.claim:
                await self.check()
        except LogdError:
            await context.clock.sleep_ms(RETRY_MS)

    async def check(self) -> bool:
        """Read the owner object, and return `is_owned`. Raises LogdError."""
        metadata, bucket = self._context.metadata, self._context.bucket
        before = metadata.image.tier.claim
        if bucket is None:
            self.is_owned, self.doubt = False, ""
            return False
        found = await bucket.read_tagged(owner_key(metadata.image))
        token = found and found[0].decode(errors="replace")
        if token not in before.tokens:
            # The controller may have renewed it a moment ago.
            await wait_for_metadata(metadata)
        claim = metadata.image.tier.claim
        is_known = token in before.tokens or token in claim.tokens
        self.is_owned = is_known and not self._is_copy(claim)
        doubt = self._objection(claim, token, is_known=is_known)
        if doubt and doubt != self.doubt:
            _logger.error("this node neither uploads to the tier nor deletes from it: %s", doubt)
        self.doubt, self._checked = doubt, before
        pause_ms = _CHECK_MS if self.is_owned else _DOUBT_MS if doubt else RETRY_MS
        self._check_ms = self._context.clock.monotonic_ms() + pause_ms
        return self.is_owned

    def _objection(self, claim: TierClaimed, token: str | None, *, is_known: bool) -> str:
        """Why the cluster may not go on with this owner object; empty if it may."""
        if self._is_copy(claim):
            return "the cluster has moved, or is a copy"
        if token is None:
            has_objects = any(
                it.size_bytes for it in self._context.metadata.image.tier.pointers.values()
            )
            return "the bucket lacks the owner object, and may be the wrong one" * has_objects
        return "" if is_known else "a copy of this cluster, or its original, owns the tier"

    def _is_copy(self, claim: TierClaimed) -> bool:
        nodes = self._context.metadata.image.nodes
        is_alone = [*nodes] == [claim.claimant_id]
        has_moved = self._has_left(claim.peer_address) or (is_alone and claim.path != self._path)
        return bool(claim.tokens) and has_moved

    async def claim(self) -> str:
        """Take the tier from whoever has it, and return its location. Raises LogdError.

        An empty tier moves to this node's location.
        """
        await wait_for_metadata(self._context.metadata)
        context = self._context
        tier, location = context.metadata.image.tier, context.config.tier.location
        if not tier.is_used:
            raise InvalidConfigError("there is no tier to claim: no topic is tiered")
        if context.bucket is None and location and tier.is_empty:
            async with self._claiming:
                await self._commit(tier.claim, TierClaimed(location))
        if (bucket := context.bucket) is None:
            raise wrong_location(tier)
        await self._claim(bucket, by_force=True)
        await self.check()
        return location

    async def _claim(self, bucket: Requests, *, by_force: bool) -> None:
        context = self._context
        async with self._claiming:
            key = owner_key(context.metadata.image)
            found = await bucket.read_tagged(key)
            token, tag = (found[0].decode(errors="replace"), found[1]) if found else (None, None)
            await wait_for_metadata(context.metadata)
            claim = context.metadata.image.tier.claim
            if not by_force and self._objection(claim, token, is_known=token in claim.tokens):
                return
            if claim.tokens[-1:] != (self._drawn,):
                self._drawn = context.rng.randbytes(16).hex()
                tokens, own = (*claim.tokens, self._drawn), context.config
                where = own.node.id, own.listeners.peer_advertised, self._path
                claim = await self._commit(claim, TierClaimed(claim.location, tokens, *where))
            if token != self._drawn and not await bucket.swap(key, self._drawn.encode(), tag):
                raise _contested()
            confirmed = replace(claim, tokens=(self._drawn,))
            self._drawn = ""
            if confirmed != claim:
                await self._commit(claim, confirmed)

    async def _commit(self, before: TierClaimed, after: TierClaimed) -> TierClaimed:
        metadata = self._context.metadata
        await metadata.submit(ClaimTier(before, after), follow=False)
        if metadata.image.tier.claim != after:
            raise _contested()
        return after


def _contested() -> LogdError:
    return OutcomeUnknownError("another node claims the tier at this moment", hint="try again")
