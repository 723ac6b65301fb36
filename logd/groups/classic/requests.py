"""What members of classic groups ask, and what they are told."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from logd_wire.deferred import dataclass
from logd_wire.errors import LogdError

from logd.groups.records import ClassicMember

NO_GENERATION: Final = -1


class Sender(NamedTuple):
    """Who a request claims to come from. `instance_id` is empty for a dynamic member."""

    group_id: str
    member_id: str
    instance_id: str = ""
    generation: int = NO_GENERATION


@dataclass(frozen=True, slots=True)
class Join:
    """A member asks to be in the next generation. Its id is empty the first time."""

    group_id: str
    protocol_type: str
    member: ClassicMember
    #: The client can fetch its id first, so that a lost answer leaves no member behind.
    takes_id_first: bool = False
    #: The client can be the leader without assigning.
    can_skip_assignment: bool = False
    #: Whether the node may assign a topic to this member, in a mixed group.
    may_read: Callable[[str], bool] = lambda _name: True


@dataclass(frozen=True, slots=True)
class Joined:
    """The answer to Join. With NO_GENERATION, the member joins again under `member_id`."""

    member_id: str
    generation: int = NO_GENERATION
    protocol: str = ""
    leader_id: str = ""
    #: Only the leader gets them.
    members: tuple[ClassicMember, ...] = ()
    skip_assignment: bool = False


@dataclass(frozen=True, slots=True)
class Sync:
    """A member asks for its assignment; the leader brings those of all, by member id."""

    sender: Sender
    assignments: tuple[tuple[str, bytes], ...] = ()
    #: What the member believes; None: not said.
    protocol_type: str | None = None
    protocol: str | None = None


@dataclass(frozen=True, slots=True)
class Synced:
    """The answer to Sync."""

    protocol_type: str
    protocol: str
    assignment: bytes


MemberReply = Joined | Synced | LogdError
#: By ticket.
Answers = list[tuple[int, MemberReply]]
