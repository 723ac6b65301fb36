"""The arguments of AMQP's declarations: their validation, and when two are equivalent.

Every refusal is an InvalidRequestError. Unknown arguments are kept, and have no effect.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache
from typing import Any, Final

from logd_wire.errors import InvalidConfigError, InvalidRequestError

from logd.model.amqp_values import SHORT_BYTES_MAX, decode_table, encode_table, plain, to_bytes
from logd.model.names import check_amqp_name
from logd.model.queue_config import (
    AMQP_KIND,
    DEAD_LETTER_EXCHANGE,
    DEFAULT_EXCHANGE,
    JOB_KIND,
    OVERFLOW,
    QUEUE,
    QUORUM,
    REJECT_PUBLISH,
    QueueConfig,
    field_of,
    parse_queue_config,
)
from logd.model.settings import format_value
from logd.model.topic_config import check_topic_setting
from logd.model.topology import (
    ARGUMENTS_BYTES_MAX,
    DELAYED,
    EXCHANGE_KINDS,
    NO_ARGUMENTS,
    Arguments,
    Binding,
    Declaration,
    Exchange,
    QueueRef,
)
from logd.model.vhosts import check_full_name, located

#: The setting and the type of each queue argument.
QUEUE_ARGUMENTS: Final[Mapping[str, tuple[str, type]]] = {
    "x-dead-letter-exchange": ("queue.dead_letter.exchange", str),
    "x-dead-letter-routing-key": ("queue.dead_letter.routing_key", str),
    "x-delivery-limit": ("queue.delivery_limit", int),
    "x-expires": ("queue.expires.ms", int),
    "x-max-length": ("queue.max_length", int),
    "x-max-length-bytes": ("queue.max_length.bytes", int),
    "x-max-priority": ("queue.max_priority", int),
    "x-message-ttl": ("queue.ttl.ms", int),
    "x-overflow": ("queue.overflow", str),
    "x-single-active-consumer": ("queue.single_active_consumer", bool),
}
#: Every declaration gives its queue these settings.
DECLARED: Final[Mapping[str, str]] = {
    QUEUE: "true",
    "queue.keep_done": "0",
    "queue.losses.max": "-1",
}
_TYPE_NAMES: Final = {str: "a string", int: "an integer", bool: "a boolean"}
_MATCH_MODES: Final = ("all", "any", "all-with-x", "any-with-x")


def queue_settings(
    name: str, arguments: Mapping[str, Any], *, durable: bool, auto_delete: bool
) -> dict[str, str]:
    """Return the settings of a declared queue. An exclusive queue is not `durable`."""
    what = located("queue", name)
    _check_queue_type(what, arguments.get("x-queue-type", "classic"), durable and not auto_delete)
    settings = _settings(what, arguments, durable=durable, auto_delete=auto_delete)
    if "x-dead-letter-routing-key" in arguments and DEAD_LETTER_EXCHANGE not in settings:
        raise _invalid("x-dead-letter-routing-key", what, "it needs x-dead-letter-exchange")
    return settings


def _settings(
    what: str, arguments: Mapping[str, Any], *, durable: bool, auto_delete: bool
) -> dict[str, str]:
    settings = {}
    for argument, (setting, kind) in QUEUE_ARGUMENTS.items():
        if argument not in arguments:
            continue
        value = plain(arguments[argument])
        if _TYPE_NAMES.get(type(value)) != _TYPE_NAMES[kind]:
            raise _invalid(argument, what, f"expected {_TYPE_NAMES[kind]}")
        if kind is int and value < 0 and argument != "x-delivery-limit":
            raise _invalid(argument, what, f"{value} is negative")
        if argument == "x-dead-letter-exchange":
            value = value or DEFAULT_EXCHANGE
        settings[setting] = format_value(value)
        try:
            check_topic_setting(setting, settings[setting])
        except InvalidConfigError as error:
            reason = error.message.removeprefix(f"{setting}: ")
            raise _invalid(argument, what, reason, error.hint.partition(", or -1")[0]) from None
    if auto_delete:
        settings["queue.auto_delete"] = "true"
    return with_amqp_defaults(settings, durable=durable)


def with_amqp_defaults(settings: Mapping[str, str], *, durable: bool) -> dict[str, str]:
    """Add the settings that every AMQP queue starts with."""
    keeps_failed = durable and DEAD_LETTER_EXCHANGE in settings
    return {**DECLARED, **({} if keeps_failed else {"queue.keep_failed": "0"}), **settings}


def _check_queue_type(what: str, kind: object, is_lasting: bool) -> None:
    if kind == "stream":
        hint = "a topic is a stream: create one with `logd topic create`"
        raise _invalid("x-queue-type", what, "stream is not offered", hint)
    if kind not in ("classic", "quorum", "undefined"):
        raise _invalid("x-queue-type", what, "expected classic or quorum")
    if kind == "quorum" and not is_lasting:
        reason = "a quorum queue is durable, and neither exclusive nor auto-delete"
        raise _invalid("x-queue-type", what, reason)


@lru_cache(maxsize=1_024)
def config_of(settings: tuple[tuple[str, str], ...]) -> QueueConfig:
    """The values of a queue's settings; of two with one name, the later holds."""
    return parse_queue_config(dict(settings)) or QueueConfig()


@lru_cache(maxsize=1_024)
def implied_declaration(overrides: tuple[tuple[str, str], ...]) -> Declaration:
    """The declaration of a queue that has these settings and no stored one.

    This rule is a part of the stored format: every release has to replay it alike.
    """
    own, config = dict(overrides), config_of(overrides)
    arguments = {
        argument: value
        for argument, (setting, _) in QUEUE_ARGUMENTS.items()
        if setting in own and (value := getattr(config, field_of(setting))) not in (None, -1)
    }
    by_amqp = DECLARED.items() <= own.items() and (
        "queue.keep_failed" in own or DEAD_LETTER_EXCHANGE in own
    )
    return Declaration(binding_arguments(arguments), config.auto_delete, by_amqp)


def declaration_of(queue: QueueRef) -> Declaration:
    """A declaration is stored unless the queue's settings imply it. `queue.kind` prevails."""
    declaration = queue.declaration or implied_declaration(queue.overrides)
    kind = queue.config.kind
    return declaration._replace(by_amqp=kind == AMQP_KIND) if kind else declaration


def queue_kind(queue: QueueRef) -> str:
    """`amqp` or `job`."""
    return AMQP_KIND if declaration_of(queue).by_amqp else JOB_KIND


def kind_defaults(queue: QueueRef) -> dict[str, str]:
    """The defaults in which a job queue differs from RabbitMQ's, unless it has its own values."""
    if declaration_of(queue).by_amqp or OVERFLOW in dict(queue.overrides):
        return {}
    return {OVERFLOW: REJECT_PUBLISH}


def queue_arguments(queue: QueueRef) -> dict[str, Any]:
    """The arguments as they were declared, as plain values."""
    arguments = _decoded(declaration_of(queue).arguments)
    return arguments | {"x-queue-type": QUORUM} if queue.config.type == QUORUM else arguments


def queue_type(queue: QueueRef) -> str:
    """`classic` or `quorum`."""
    return QUORUM if queue_arguments(queue).get("x-queue-type") == QUORUM else "classic"


def declared_settings(queue: QueueRef) -> dict[str, str]:
    """The settings that its declaration gives a queue."""
    arguments, auto_delete, _ = declaration_of(queue)
    what = located("queue", queue.name)
    return _settings(what, _decoded(arguments), durable=queue.durable, auto_delete=auto_delete)


def check_same_queue(queue: QueueRef, settings: Mapping[str, str], *, durable: bool) -> None:
    """Each value has to be the declared one, or the one that an operator has altered it to.

    Policies take no part, and settings without an argument may differ.
    """
    what = located("queue", queue.name)
    asked, own = config_of(tuple(settings.items())), config_of(queue.overrides)
    declared = config_of(tuple(declared_settings(queue).items()))
    _check_same("durable", what, durable, queue.durable)
    fields = {argument: field_of(setting) for argument, (setting, _) in QUEUE_ARGUMENTS.items()}
    for argument, field in {"auto_delete": "auto_delete", **fields}.items():
        if getattr(asked, field) != getattr(own, field):
            _check_same(argument, what, getattr(asked, field), getattr(declared, field))


def kind_of(name: str, kind: str, arguments: Mapping[str, Any]) -> str:
    """Return `Exchange.kind` for the type and the arguments of a declaration."""
    if kind != DELAYED:
        _check_kind(kind)
        return kind
    if (routing := plain(arguments.get("x-delayed-type"))) not in EXCHANGE_KINDS:
        hint = f"use one of {', '.join(EXCHANGE_KINDS)}"
        raise _invalid(
            "x-delayed-type", located("exchange", name), "expected an exchange type", hint
        )
    return f"{DELAYED}:{routing}"


def _check_kind(kind: str) -> None:
    if kind not in EXCHANGE_KINDS:
        hint = f"use one of {', '.join(EXCHANGE_KINDS)}, {DELAYED}"
        raise InvalidRequestError(f"unknown exchange type {kind[:64]!r}", hint=hint)


def alternate_of(name: str, arguments: Mapping[str, Any]) -> str:
    """Return `Exchange.alternate` for the arguments of a declaration."""
    if "alternate-exchange" not in arguments:
        return ""
    if not isinstance(alternate := arguments["alternate-exchange"], str):
        raise _invalid("alternate-exchange", located("exchange", name), "expected a string")
    return alternate or DEFAULT_EXCHANGE


def other_exchange_arguments(kind: str, arguments: Mapping[str, Any]) -> Arguments:
    """Return `Exchange.other_arguments` for a declaration."""
    used = ["alternate-exchange", *["x-delayed-type"] * kind.startswith(DELAYED)]
    return kept_arguments({name: each for name, each in arguments.items() if name not in used})


def exchange_arguments(exchange: Exchange) -> dict[str, Any]:
    """The arguments as they were declared, as plain values."""
    arguments = _decoded(exchange.other_arguments)
    if alternate := exchange.alternate:
        arguments["alternate-exchange"] = "" if alternate == DEFAULT_EXCHANGE else alternate
    if exchange.is_delayed:
        arguments["x-delayed-type"] = exchange.routing
    return arguments


def check_exchange(exchange: Exchange) -> None:
    check_full_name(exchange.name)
    check_amqp_name(exchange.alternate)
    _check_kind(exchange.routing)


def check_same_exchange(current: Exchange, asked: Exchange) -> None:
    what = located("exchange", current.name)
    if current.is_delayed and asked.is_delayed:
        _check_same("x-delayed-type", what, asked.routing, current.routing)
    names = ("type", "durable", "auto_delete", "internal", "alternate-exchange")
    for name, *values in zip(names, asked[1:6], current[1:6], strict=True):
        received, held = (None if value == "" else value for value in values)
        _check_same(name, what, received, held)


def binding_arguments(arguments: Mapping[str, Any]) -> Arguments:
    return Arguments(encode_table(dict(sorted(arguments.items()))) if arguments else b"")


def kept_arguments(arguments: Mapping[str, Any]) -> Arguments:
    """The stored form. Of an oversized table, only the arguments with an effect are kept."""
    if len(encoded := binding_arguments(arguments)) <= ARGUMENTS_BYTES_MAX:
        return encoded
    known = arguments.keys() & {*QUEUE_ARGUMENTS, "x-queue-type"}
    encoded = binding_arguments({name: arguments[name] for name in known})
    return encoded if len(encoded) <= ARGUMENTS_BYTES_MAX else NO_ARGUMENTS


def _decoded(arguments: Arguments) -> dict[str, Any]:
    return dict(_plain_items(arguments)) if arguments else {}


@lru_cache(maxsize=2_048)
def _plain_items(arguments: Arguments) -> tuple[tuple[str, Any], ...]:
    """Cached, because each listing of the management API shows the arguments of all queues."""
    return tuple(plain(decode_table(arguments)[0]).items())


def check_binding(binding: Binding, source: Exchange | None) -> None:
    check_full_name(binding.source)
    check_full_name(binding.destination)
    key = to_bytes(binding.key)
    if len(key) > SHORT_BYTES_MAX or key.decode(errors="replace") != binding.key:
        raise InvalidRequestError(
            f"{binding.key[:64]!a} cannot be a binding key",
            hint=f"use at most {SHORT_BYTES_MAX} bytes of UTF-8",
        )
    if (size := len(binding.arguments)) > ARGUMENTS_BYTES_MAX:
        raise InvalidRequestError(
            f"the arguments of a binding have {size} bytes; the limit is {ARGUMENTS_BYTES_MAX}"
        )
    mode = decode_table(binding.arguments)[0].get("x-match", "all") if size else "all"
    if source is not None and source.routing == "headers" and mode not in _MATCH_MODES:
        what = located("exchange", source.name)
        raise _invalid("x-match", what, f"expected one of {', '.join(_MATCH_MODES)}")


def _invalid(argument: str, what: str, reason: str, hint: str = "") -> InvalidRequestError:
    message = f"invalid arg '{argument}' for {what}: {reason}"
    return InvalidRequestError(message, hint=hint)


def _check_same(argument: str, what: str, received: Any, current: Any) -> None:
    if received != current:
        raise InvalidRequestError(
            f"inequivalent arg '{argument}' for {what}: "
            f"received {_shown(received)} but current is {_shown(current)}"
        )


def _shown(value: str | int | None) -> str:
    return "none" if value is None or value == -1 else repr(format_value(value))
