"""Finds the topics that a caller asks for and may see."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from logd_wire.errors import LogdError, UnknownTopicError

from logd.metadata import ClusterImage, TopicImage
from logd.model.access import Mode, Operation, TokenGroups
from logd.model.ids import TopicId
from logd.model.restore_source import being_restored
from logd.node.access import Access
from logd.node.broker import Broker
from logd.node.caller import Caller
from logd.node.services.cluster import ClusterView
from logd.node.services.new_partitions import wait_for_other_nodes
from logd.runtime.pacing import ITEMS_AT_ONCE, Pacer, slices
from logd.runtime.ports import Clock

_LISTINGS_MAX: Final = 16

#: A name or an id that was asked for, and its answer.
FoundTopic = tuple[str | bytes, TopicImage | LogdError]
Listing = Sequence[tuple[str, TopicImage]]


class TopicFinder:
    """The lookups of the topic service. The caller's login is checked before."""

    def __init__(self, broker: Broker, access: Access, clock: Clock) -> None:
        self._broker = broker
        self._access = access
        self._clock = clock
        #: The image that `_listings` come from. It holds the users and rules too.
        self._image: ClusterImage | None = None
        self._listings: dict[tuple[str, TokenGroups, bool], Listing] = {}

    async def visible(self, caller: Caller, *, restoring: bool = False) -> Listing:
        """All topics that the caller may see, by name. `restoring`: also half-restored ones."""
        image = self._broker.image
        if image is not self._image:
            self._image, self._listings = image, {}
        # If the image changes during a pause, this listing goes into a dict that nobody reads.
        listings = self._listings
        principal = caller.principal if self._access.mode is Mode.ENFORCED else ""
        viewer = principal, caller.groups, restoring
        if viewer in listings:
            return listings[viewer]
        listing = []
        async for name in Pacer(self._clock).each(sorted(image.topic_ids)):
            topic = image.topic_named(name)
            is_listed = restoring or topic.restore_source is None
            if is_listed and self._access.may_see(caller, topic.topic_id):
                listing.append((name, topic))
        if caller.groups != viewer[1]:
            return await self.visible(caller, restoring=restoring)
        if len(listings) >= _LISTINGS_MAX:
            del listings[next(iter(listings))]
        return listings.setdefault(viewer, listing)

    async def find(
        self, caller: Caller, asked: Sequence[str | bytes], auto_create: bool
    ) -> tuple[ClusterView, list[FoundTopic]]:
        """The cluster, and the topics of these names and ids, all as of one moment."""
        pacer = Pacer(self._clock)
        refusals: dict[str | bytes, LogdError] = {}
        answers: dict[str | bytes, TopicImage | LogdError] = {}
        has_created = False
        for some in slices(dict.fromkeys(asked), ITEMS_AT_ONCE):
            # By whether they may be created.
            allowed: dict[bool, list[str]] = {}
            for each in some:
                try:
                    if isinstance(each, bytes):
                        answers[each] = self._access.topic(caller, Operation.DESCRIBE, each)
                    else:
                        allowed.setdefault(self._check(caller, each, auto_create), []).append(each)
                except LogdError as error:
                    # Its trace would tie this frame, and the request, into a reference cycle.
                    refusals[each] = error.with_traceback(None)
            for create, names in allowed.items():
                found = await self._broker.topics.metadata_for(names, create)
                answers.update(zip(names, found, strict=True))
                has_created |= create and any(isinstance(each, TopicImage) for each in found)
            await pacer.count(len(some))
        if has_created:
            await wait_for_other_nodes(self._broker)
        # A creation may have taken long: all are looked at again, in one image.
        view, image = ClusterView.of(self._broker), self._broker.image
        return view, [
            (each, refusals.get(each) or _as_of(image, each, answers[each]))
            async for each in pacer.each(asked)
        ]

    def _check(self, caller: Caller, asked: str, auto_create: bool) -> bool:
        """Raises a refusal. Returns whether the topic is missing, and the caller wants it made."""
        image = self._broker.image
        is_wanted = auto_create and image.stored_name(asked) not in image.topic_ids
        self._access.check_topic(caller, Operation.DESCRIBE, asked)
        if is_wanted and self._broker.config.topics.auto_create:
            self._access.check_topic(caller, Operation.CREATE, asked)
        return is_wanted


def _as_of(
    image: ClusterImage, asked: str | bytes, answer: TopicImage | LogdError
) -> TopicImage | LogdError:
    try:
        topic = image.topic_named(asked) if isinstance(asked, str) else image.topic(TopicId(asked))
    except UnknownTopicError as error:
        return (answer if isinstance(answer, LogdError) else error).with_traceback(None)
    # A consumer that learned of its partitions could start before its group's offsets are back.
    return being_restored(topic.name) if topic.restore_source else topic
