"""List the public surface of the logd that Python imports, in a file.

    python tests/compat/surface/listing.py tests/compat/surface/released.txt

Run it once for each release, with the release's code on `PYTHONPATH`. It also rewrites
`stored.json` beside the file, with what that release can read, and empties `removed.txt`.

A line has a kind, a name, a colon and the parts of that name. A parameter is `1:value` (with its
position) or `key` (by keyword only), and ends in `=` if it has a default. A field is
`number:name:type`, where a numeric type is one of protobuf's scalars, and `[]` means repeated.
"""

from __future__ import annotations

import inspect
import json
import pkgutil
import re
import sys
from collections import Counter
from collections.abc import Iterable, Iterator
from enum import Enum
from importlib import import_module
from inspect import Parameter
from pathlib import Path
from typing import Any, get_overloads

import typer
from logd_proto import v1

from logd.cli.main import app
from logd.model import levels
from logd.model.group_config import GROUP_SETTINGS
from logd.model.node_settings import ALIASES, NODE_SETTINGS, environment_name
from logd.model.policies import POLICY_KEYS
from logd.model.topic_config import ALL_TOPIC_SETTINGS

#: Kind and name, such as `call logd_client.Producer.send` -> its parts.
Surface = dict[str, list[str]]
Entries = Iterator[tuple[str, Iterable[str]]]

#: Module -> its public names; None: its `__all__`, or else what it defines.
MODULES = {
    "logd_client": None,
    "logd_client.aio": None,
    "logd_client.on_error": None,
    "logd_client.serializers": ["json_deserializer", "json_serializer", "string_deserializer"],
    "logd_wire": None,
    "logd_wire.errors": None,
    "logd.testing": None,
    "logd.testing.disk": ["DiskLatency"],
    "logd.testing.network": ["LinkProfile"],
}
#: Public names, and the methods behind `with`, `for`, `await`, `len`, `[]` and a call.
_PUBLIC = re.compile(r"[^_].*|__(a?(enter|exit|iter|next)|await|len|getitem|call)__")
_REMOVED_HEAD = (
    "# Removed on purpose since the last release: the lines that test_surface.py prints.\n"
)


def _parameters(function: Any, *, is_method: bool = False) -> Iterator[str]:
    try:
        parameters = list(inspect.signature(function).parameters.values())[is_method:]
    except ValueError:
        # Compiled, without a signature.
        return
    for position, each in enumerate(parameters):
        default = "" if each.default is Parameter.empty else "="
        if each.kind is Parameter.VAR_POSITIONAL:
            yield "*"
        elif each.kind is Parameter.VAR_KEYWORD:
            yield from _keywords(function)
        elif each.kind is Parameter.KEYWORD_ONLY:
            yield each.name + default
        elif each.kind is Parameter.POSITIONAL_ONLY:
            yield f"{position}:{default}"
        else:
            yield f"{position}:{each.name}{default}"


def _keywords(function: Any) -> list[str]:
    """The keys of `**options: Unpack[Options]`, which an overload may declare."""
    function = function.__init__ if inspect.isclass(function) else function
    variants = [function, *get_overloads(function)] if inspect.isfunction(function) else []
    names = re.findall(r"Unpack\[(\w+)\]", str([each.__annotations__ for each in variants]))
    keys = [key for name in names for key in function.__globals__[name].__annotations__]
    return [f"{key}=" for key in keys] or ["**"]


def _members(cls: type) -> Iterator[str]:
    for base in cls.__mro__:
        if base.__module__.startswith("logd"):
            yield from vars(base)
            yield from inspect.get_annotations(base)
            if inspect.isfunction(init := vars(base).get("__init__")) and _has_source(init):
                yield from re.findall(r"self\.(\w+)(?::.*)? = ", inspect.getsource(init))


def _has_source(function: Any) -> bool:
    return function.__code__.co_filename.endswith(".py")


def _class(name: str, cls: type) -> Entries:
    members = sorted(set(filter(_PUBLIC.fullmatch, _members(cls))))
    if issubclass(cls, Enum):
        yield f"class {name}", [*members, *(f"{each.name}:{each.value}" for each in cls)]
        return
    # `except` relies on the bases of an error.
    bases = [f"<{base.__name__}" for base in cls.__mro__[1:] if issubclass(base, Exception)]
    yield f"class {name}", [*members, *bases]
    yield f"call {name}", _parameters(cls)
    for member in members:
        if inspect.isroutine(method := getattr(cls, member, None)) and callable(method):
            is_static = isinstance(inspect.getattr_static(cls, member), classmethod | staticmethod)
            awaited = ["async"] * inspect.iscoroutinefunction(inspect.unwrap(method))
            yield f"call {name}.{member}", [*awaited, *_parameters(method, is_method=not is_static)]


def _python() -> Entries:
    for place, given in MODULES.items():
        module = import_module(place)
        own = [
            name
            for name, value in vars(module).items()
            if getattr(value, "__module__", "") == place and not name.startswith("_")
        ]
        names = given or getattr(module, "__all__", own)
        yield f"module {place}", names
        for name in names:
            if inspect.isclass(value := getattr(module, name)):
                yield from _class(f"{place}.{name}", value)
            elif inspect.isroutine(value):
                yield f"call {place}.{name}", _parameters(value)
    plugin = vars(import_module("logd.testing.pytest_plugin"))
    yield "fixtures pytest", [name for name in plugin if name.startswith(("logd_", "run_in_"))]


def _commands(name: str, command: Any) -> Entries:
    arguments = [each for each in command.params if each.param_type_name == "argument"]
    options = [each for each in command.params if each not in arguments]
    parts = [f"{at}:{'' if each.required else '='}" for at, each in enumerate(arguments)]
    for each in options:
        parts += [*each.opts, *each.secondary_opts]
        parts += [f"{each.opts[0]}:{choice}" for choice in getattr(each.type, "choices", ())]
    yield f"command {name}", parts
    for word, inner in getattr(command, "commands", {}).items():
        yield from _commands(f"{name} {word}", inner)


def _settings() -> Entries:
    for _, each in NODE_SETTINGS:
        yield f"setting {each.name}", [environment_name(each.name), *each.choices]
    for alias, name in ALIASES.items():
        yield f"setting {name}", [alias]
    for each in ALL_TOPIC_SETTINGS:
        yield f"topic-setting {each.name}", each.choices
    for each in GROUP_SETTINGS.values():
        yield f"group-setting {each.name}", each.choices


def _field(field: Any) -> str:
    named = field.message_type or field.enum_type
    kind = f"{named.name if named else field.type}{'[]' * field.is_repeated}"
    return f"{field.number}:{field.name}:{kind}"


def _types(messages: Any, enums: Any) -> Entries:
    for enum in enums.values():
        yield f"enum {enum.full_name}", [f"{each.number}:{each.name}" for each in enum.values]
    for message in messages.values():
        yield f"message {message.full_name}", map(_field, message.fields)
        yield from _types(message.nested_types_by_name, message.enum_types_by_name)


def _protocol() -> Entries:
    for module in pkgutil.iter_modules(v1.__path__, f"{v1.__name__}."):
        if not module.name.endswith("_pb2"):
            continue
        file = import_module(module.name).DESCRIPTOR
        yield from _types(file.message_types_by_name, file.enum_types_by_name)
        for service in file.services_by_name.values():
            for rpc in service.methods:
                takes = f"takes:{rpc.input_type.name}{'[]' * rpc.client_streaming}"
                returns = f"returns:{rpc.output_type.name}{'[]' * rpc.server_streaming}"
                yield f"rpc {rpc.full_name}", [takes, returns]


def _joined(entries: Iterable[tuple[str, Iterable[str]]]) -> Surface:
    surface: Surface = {}
    for name, parts in entries:
        surface[name] = list(dict.fromkeys([*surface.get(name, ()), *parts]))
    return surface


def current() -> Surface:
    """Python's names, the commands, the settings and the protocol of the imported logd."""
    commands = _commands("logd", typer.main.get_command(app))
    return _joined([*_python(), *commands, *_settings(), *_protocol()])


def stored() -> dict[str, Any]:
    """The levels of the imported logd, and the settings and policy keys that it can read."""
    settings = (*ALL_TOPIC_SETTINGS, *GROUP_SETTINGS.values())
    return {
        "levels": {
            name: value
            for name, value in vars(levels).items()
            if name.endswith(("_LEVEL", "_VERSION"))
        },
        "policy_keys": sorted(POLICY_KEYS),
        "settings": {
            each.name: {"level": each.level, "bounds": [each.minimum, each.maximum]}
            for each in settings
        },
    }


def read(path: Path) -> Surface:
    lines = (line.partition(":") for line in path.read_text().splitlines())
    return {name: parts.split() for name, _, parts in lines}


def missing(released: Surface, surface: Surface) -> list[str]:
    """What `surface` lacks of `released`. A required parameter may have gained a default."""
    return [name for name in released if name not in surface] + [
        f"{name}: {part}"
        for name, parts in released.items()
        for part in parts
        if name in surface and {part, f"{part}="}.isdisjoint(surface[name])
    ]


def main(path: Path) -> None:
    surface = current()
    lines = (" ".join([f"{name}:", *surface[name]]) + "\n" for name in sorted(surface))
    path.write_text("".join(lines))
    path.with_name("removed.txt").write_text(_REMOVED_HEAD)
    path.with_name("stored.json").write_text(json.dumps(stored(), indent=1) + "\n")
    for kind, count in Counter(name.split()[0] for name in surface).items():
        parts = sum(len(surface[name]) for name in surface if name.split()[0] == kind)
        print(f"{kind}: {count}, with {parts} parts")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
