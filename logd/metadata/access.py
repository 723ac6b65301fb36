"""Commands about users, rules and the mode, and their decisions.

The service layer checks the caller's rights. What protects super users is checked here, because
only the controller's image is current.
"""

from __future__ import annotations

from dataclasses import field, replace
from typing import Final, assert_never

from logd_wire.deferred import dataclass
from logd_wire.errors import AuthError, InvalidRequestError

from logd.metadata.commands import AccessChanges, Command, FormCluster, Outcome
from logd.metadata.image import AccessImage, ClusterImage
from logd.metadata.records import (
    AccessModeSet,
    AccessRecord,
    AclsChanged,
    RequestDone,
    UserRemoved,
    UserSet,
)
from logd.metadata.refusals import check_id
from logd.model.access import (
    RULES_MAX,
    RULES_PER_CHANGE_MAX,
    USERS_MAX,
    Credential,
    Mechanism,
    Mode,
    Rule,
    Secret,
    User,
)
from logd.model.ids import ID_BYTES, TopicId

_NO_TOPIC: Final = TopicId(bytes(ID_BYTES))


@dataclass(frozen=True, slots=True)
class SetUser(Command[AccessChanges]):
    """Add or change a user. None leaves a flag as it is."""

    name: str
    #: Each replaces the one of its mechanism.
    credentials: tuple[Credential, ...] = ()
    #: Mechanisms whose present credentials end.
    dropped: tuple[Mechanism, ...] = ()
    super_user: bool | None = None
    certificate: bool | None = None
    #: What has to hold for the user beforehand; None: either.
    exists: bool | None = None
    #: When the previous password ends; 0: at once.
    old_until_ms: int = 0
    #: Go ahead even if no super user is left who can log in.
    force: bool = False
    by_super: bool = False
    #: Also the id of a new user.
    request_id: bytes = b""

    repeatable = True


@dataclass(frozen=True, slots=True)
class RemoveUser(Command[AccessChanges]):
    """Remove a user, and the rules that allow it anything."""

    name: str
    force: bool = False
    by_super: bool = False
    request_id: bytes = b""

    repeatable = True


@dataclass(frozen=True, slots=True)
class ChangeAcls(Command[AccessChanges]):
    """Add and remove rules, all or none."""

    added: tuple[Rule, ...] = ()
    removed: tuple[Rule, ...] = ()
    request_id: bytes = b""

    repeatable = True


@dataclass(frozen=True, slots=True)
class SetMode(Command[AccessChanges]):
    """Change the mode. `secret` becomes the cluster's unless it has one."""

    mode: Mode
    secret: Secret = field(repr=False)
    force: bool = False
    request_id: bytes = b""

    repeatable = True


AccessCommand = SetUser | RemoveUser | ChangeAcls | SetMode


def founding_records(command: FormCluster) -> tuple[AccessRecord, ...]:
    """The records that secure a cluster in its first entry."""
    if not command.users:
        return ()
    return (*map(UserSet, command.users), AccessModeSet(Mode.ENFORCED, command.secret))


def change_access(image: ClusterImage, command: AccessCommand) -> Outcome[AccessChanges]:
    """Decide once per request id.

    A request that changes nothing is remembered too: its retry must not restore a right that has
    been taken away in between.
    """
    check_id(command.request_id, "request id")
    if command.request_id in image.requests:
        return Outcome((), AccessChanges(0))
    record: AccessRecord
    access = image.access
    match command:
        case SetUser():
            record, count = _set_user(access, command), 1
        case RemoveUser():
            _protect_super_users(access, command, access.user(command.name), None)
            record, count = UserRemoved(command.name), 1
        case ChangeAcls():
            record = _change_acls(access, command)
            count = len(record.added) + len(record.removed)
        case SetMode():
            record, count = _set_mode(access, command), int(command.mode is not access.mode)
        case _:
            assert_never(command)
    done = RequestDone(command.request_id, _NO_TOPIC)
    return Outcome((record, done) if count else (done,), AccessChanges(count))


def _set_user(access: AccessImage, command: SetUser) -> UserSet:
    name = command.name
    old = access.user(name) if command.exists else access.users.get(name)
    if old is None:
        if len(access.users) >= USERS_MAX:
            raise InvalidRequestError(
                f"a cluster has at most {USERS_MAX} users", hint="remove some"
            )
        old = User(name, command.request_id)
    elif command.exists is False:
        raise InvalidRequestError(
            f"user {name} already exists", hint=f"`logd user passwd {name}` changes its password"
        )
    new = replace(
        old,
        super_user=old.super_user if command.super_user is None else command.super_user,
        certificate=old.certificate if command.certificate is None else command.certificate,
    )
    if ending := {*command.dropped, *(each.mechanism for each in command.credentials)}:
        kept = [each for each in old.credentials if each.mechanism not in ending]
        until_ms = command.old_until_ms if old.credentials else 0
        new = replace(
            new,
            credentials=(*kept, *command.credentials),
            old_credentials=old.credentials if until_ms else (),
            old_until_ms=until_ms,
        )
    _protect_super_users(access, command, old, new)
    return UserSet(new)


def _protect_super_users(
    access: AccessImage, command: SetUser | RemoveUser, old: User, new: User | None
) -> None:
    if (old.super_user or (new and new.super_user)) and not command.by_super:
        raise AuthError(
            f"only a super user may add, change or remove the super user {old.name}",
            hint="run the command on a node with `--local DATA_DIR`, or log in as a super user",
        )
    stays = new is not None and new.super_user and new.can_log_in
    if old.super_user and not stays and not command.force and access.administrators == [old.name]:
        raise InvalidRequestError(
            f"{old.name} is the last super user who can log in",
            hint="add another one first, or use --force",
        )


def _change_acls(access: AccessImage, command: ChangeAcls) -> AclsChanged:
    if len(command.added) + len(command.removed) > RULES_PER_CHANGE_MAX:
        raise InvalidRequestError(
            f"one request changes at most {RULES_PER_CHANGE_MAX} rules", hint="send several"
        )
    if both := set(command.added) & set(command.removed):
        raise InvalidRequestError(f"the rule {min(map(str, both))} is both added and removed")
    added = tuple(rule for rule in dict.fromkeys(command.added) if rule not in access.rules)
    removed = tuple(rule for rule in dict.fromkeys(command.removed) if rule in access.rules)
    if len(access.rules) + len(added) - len(removed) > RULES_MAX:
        raise InvalidRequestError(
            f"a cluster has at most {RULES_MAX} rules", hint="cover several names with a prefix"
        )
    return AclsChanged(added, removed)


def _set_mode(access: AccessImage, command: SetMode) -> AccessModeSet:
    if command.mode is Mode.ENFORCED and not command.force and not access.administrators:
        raise InvalidRequestError(
            "no super user can log in",
            hint="run `logd user add admin --super --local DATA_DIR` on a node, or use --force",
        )
    return AccessModeSet(command.mode, access.secret or command.secret)
