"""Which topics a member reads: names, and a pattern that the coordinator looks up itself."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final, Protocol

from logd_wire.errors import InvalidGroupError

from logd.groups.records import MemberKept
from logd.model.ids import TopicId
from logd.model.names import is_internal


class Pattern(Protocol):
    """A compiled pattern, from an engine that takes time in proportion to the text."""

    def fullmatch(self, text: str, /) -> object:
        """Truthy when the whole text matches."""


#: Compiles a pattern; raises InvalidGroupError (INVALID_PATTERN) for what is none.
NewPattern = Callable[[str], Pattern]


@dataclass(frozen=True, slots=True)
class TopicView:
    """A topic as assignments need it."""

    topic_id: TopicId
    #: How many.
    partitions: int
    #: Racks that have a replica, for each partition; empty: not known.
    racks: tuple[frozenset[str], ...] = ()


#: By name.
Topics = Mapping[str, TopicView]
#: Whether a principal may read a topic; None: everybody may read all.
MayRead = Callable[[str, str], bool] | None
_NONE: Final[frozenset[str]] = frozenset()


class Subscriptions:
    """Topics as they are, and what each subscription comes to with them."""

    def __init__(self, new_pattern: NewPattern) -> None:
        self._new_pattern = new_pattern
        self._topics: Topics = {}
        self._names: dict[TopicId, str] = {}
        self._matching: dict[str, frozenset[str]] = {}
        self._may_read: MayRead = None
        #: By pattern and principal.
        self._readable: dict[tuple[str, str], frozenset[str]] = {}
        self._known = False

    @property
    def known(self) -> bool:
        """Whether the topics were told at all."""
        return self._known

    @property
    def topics(self) -> Topics:
        return self._topics

    def changed(self, topics: Topics) -> frozenset[str]:
        """Names of topics that come, go, or are others than before."""
        before = self._topics
        names = (*before, *(name for name in topics if name not in before))
        return frozenset(name for name in names if before.get(name) != topics.get(name))

    def change(self, topics: Topics) -> None:
        """From now on the topics are these."""
        self._topics = dict(topics)
        self._names = {view.topic_id: name for name, view in topics.items()}
        self._matching.clear()
        self._readable.clear()
        self._known = True

    def restrict(self, may_read: MayRead) -> bool:
        """Let patterns find only readable topics; returns whether the rights are new."""
        before, self._may_read = self._may_read, may_read
        self._readable.clear()
        return before != may_read

    def name_of(self, topic_id: TopicId) -> str | None:
        """The topic's name; None: there is no such topic."""
        return self._names.get(topic_id)

    def view_of(self, topic_id: TopicId) -> TopicView | None:
        """The topic; None: there is no such topic."""
        name = self._names.get(topic_id)
        return None if name is None else self._topics[name]

    def check_pattern(self, pattern: str) -> None:
        """Raise InvalidGroupError unless this is a pattern."""
        if pattern not in self._matching:
            self._new_pattern(pattern)

    def of(self, member: MemberKept) -> frozenset[str]:
        """Names of topics that the member reads; those that do not exist yet included."""
        names = frozenset(member.topics)
        return names | self._found(member.pattern, member.principal) if member.pattern else names

    def _found(self, pattern: str, principal: str) -> frozenset[str]:
        names, may_read = self._matches(pattern), self._may_read
        if may_read is None:
            return names
        key = (pattern, principal)
        if key not in self._readable:
            self._readable[key] = frozenset(name for name in names if may_read(principal, name))
        return self._readable[key]

    def _matches(self, pattern: str) -> frozenset[str]:
        found = self._matching.get(pattern)
        if found is None:
            found = self._matching[pattern] = self._search(pattern)
        return found

    def _search(self, pattern: str) -> frozenset[str]:
        try:
            compiled = self._new_pattern(pattern)
        except InvalidGroupError:
            # It was one when the member joined: by the engine of another version.
            return _NONE
        topics = self._topics
        # A pattern finds an internal topic only by spelling out its name; see decision 109.
        return frozenset(
            name
            for name in filter(compiled.fullmatch, topics)
            if not is_internal(name, topics[name].topic_id) or name in pattern
        )
