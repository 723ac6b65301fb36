"""The global options, which every command takes before and after its name.

They are attached to every command and group by `Command` and `Group`, parsed where they stand,
and gathered in one `Invocation` for the whole run. `-X` and `-v` add up.
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import field
from enum import StrEnum
from typing import Annotated, Any, NoReturn

import typer
from logd_wire.deferred import dataclass
from logd_wire.words import printable
from typer._types import TyperChoice
from typer.core import TyperCommand, TyperGroup, TyperOption

from logd.cli.contradictions import noting_flags, refuse_contradictions
from logd.cli.exits import UsageProblem
from logd.cli.process import startup
from logd.platform.node_support import require_node_support
from logd.reports.times import parse_timeout_seconds


class Format(StrEnum):
    """How lists and descriptions are printed."""

    TABLE = "table"
    WIDE = "wide"
    JSON = "json"
    YAML = "yaml"
    NAME = "name"


@dataclass()
class Invocation:
    """The global options of one run of `logd`."""

    bootstrap: str | None = None
    profile: str | None = None
    properties: dict[str, str] = field(default_factory=dict, repr=False)
    format: Format | None = None
    quiet: bool = False
    verbose: int = 0
    no_color: bool = False
    timeout_seconds: float | None = None
    yes: bool = False
    environ: Mapping[str, str] = field(default_factory=lambda: os.environ, repr=False)
    #: What was typed for `sasl.password=-`.
    password: str = field(default="", repr=False)
    _said: set[str] = field(default_factory=set)

    def colored(self, stream: Any = None) -> bool:
        """Whether `stream` (stdout) may carry colour: a terminal, and nobody said no."""
        stream = sys.stdout if stream is None else stream
        return bool(stream.isatty()) and not (self.no_color or self.environ.get("NO_COLOR"))

    def say(self, message: str) -> None:
        """Tell the user something that is not data: stderr, silent with -q."""
        if not self.quiet:
            print(*map(printable, message.split("\n")), sep="\n", file=sys.stderr, flush=True)

    def say_once(self, message: str) -> None:
        """Like `say`, unless this run has said the same before."""
        if message not in self._said:
            self._said.add(message)
            self.say(message)

    def refuse_unused(self, flag: str, why: str) -> NoReturn:
        """Refuse a flag that has no effect."""
        raise UsageProblem(f"{flag} has no effect {why}; leave it out")


_META_KEY = "logd.cli.invocation"
CONSOLE_PORT_DEFAULT = 7188


DryRun = Annotated[bool, typer.Option("--dry-run", help="Check everything, change nothing.")]
ConsolePort = Annotated[
    int | None,
    typer.Option(
        "--console-port",
        min=0,
        max=65535,
        metavar="N",
        help="Port of the web console, 7188 by default. If it is taken or 0, a free port is used.",
    ),
]
NoConsole = Annotated[bool, typer.Option("--no-console", help="Do not start the web console.")]
VhostFilter = Annotated[
    str | None, typer.Option("--vhost", metavar="HOST", help="Only this virtual host.")
]


def invocation_of(context: typer.Context) -> Invocation:
    """The invocation that `context` belongs to."""
    found = context.meta.setdefault(_META_KEY, Invocation())
    assert isinstance(found, Invocation)
    return found


def will_ask(invocation: Invocation) -> bool:
    """Whether `confirm` puts its question to the user."""
    return not invocation.yes and sys.stdin.isatty()


def confirm(invocation: Invocation, question: str) -> None:
    """Ask at a terminal, unless -y was given; raises KeyboardInterrupt for a no."""
    if will_ask(invocation) and not typer.confirm(question, err=True):
        raise KeyboardInterrupt


def _store(ctx: typer.Context, option: TyperOption, value: Any) -> None:
    if value is not None and value is not False:
        setattr(invocation_of(ctx), str(option.name), value)


def _store_format(ctx: typer.Context, _: TyperOption, value: str | None) -> None:
    if value is not None:
        invocation_of(ctx).format = Format(value)


def client_pairs(items: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Split KEY=VALUE. Any part of a malformed item may be a password, so none is quoted."""
    for number, item in enumerate(items, 1):
        key, equals, value = item.partition("=")
        if not equals or not re.fullmatch(r"[\w.-]+", key.strip()):
            raise typer.BadParameter(
                f"setting {number} of {len(items)} is not KEY=VALUE, as in linger.ms=5"
            )
        yield key, value


def _store_property(ctx: typer.Context, _: TyperOption, value: Any) -> None:
    for key, text in client_pairs(value or ()):
        if invocation_of(ctx).properties.setdefault(key, text) != text:
            raise typer.BadParameter(f"{key} is given twice, with different values")


def _store_timeout(ctx: typer.Context, _: TyperOption, value: Any) -> None:
    if value is None:
        return
    try:
        invocation_of(ctx).timeout_seconds = parse_timeout_seconds(value)
    except ValueError as error:
        raise typer.BadParameter(str(error)) from None


def _count_verbose(ctx: typer.Context, _: TyperOption, value: Any) -> None:
    invocation_of(ctx).verbose += value or 0


def _complete_profile(_ctx: typer.Context, _args: list[str], incomplete: str) -> list[str]:
    from logd.cli.input.profile_file import profile_names

    return profile_names(incomplete)


def _option(names: str, help_text: str, **options: Any) -> TyperOption:
    """Made directly: reading these from annotations would cost every command milliseconds."""
    options = {"callback": _store, "expose_value": False, **options}
    return TyperOption(param_decls=names.split(), help=help_text, **options)


_GLOBAL_PARAMETERS = [
    _option(
        "bootstrap --bootstrap -b",
        "Nodes to connect to first. Default: LOGD_BOOTSTRAP, then the profile, then "
        "localhost:7171.",
        metavar="HOST:PORT[,…]",
    ),
    _option(
        "profile --profile",
        "Connection profile to use. Also set by LOGD_PROFILE.",
        metavar="NAME",
        autocompletion=_complete_profile,
    ),
    _option(
        "properties -X",
        "Client setting, such as linger.ms=5; repeatable. As a variable: LOGD_LINGER_MS=5.",
        metavar="KEY=VALUE",
        multiple=True,
        callback=_store_property,
    ),
    _option(
        "format_ --format -F",
        "Output format. Default: a table on a terminal, else tab-separated.",
        type=TyperChoice([each.value for each in Format]),
        callback=_store_format,
    ),
    _option("quiet --quiet -q", "Print only data and errors.", is_flag=True, default=False),
    _option(
        "verbose --verbose -v",
        "Print more detail; -vv adds tracebacks and the client's log.",
        type=int,
        count=True,
        default=0,
        metavar="",
        callback=_count_verbose,
    ),
    _option("no_color --no-color", "No colour, as with env NO_COLOR.", is_flag=True, default=False),
    _option(
        "timeout --timeout",
        "Fail with exit code 124 after this time (5, 500ms, 2m).",
        metavar="TIME",
        callback=_store_timeout,
    ),
    _option("yes --yes -y", "Confirm without a prompt.", is_flag=True, default=False),
]
_GLOBAL_NAMES = frozenset(parameter.name for parameter in _GLOBAL_PARAMETERS)
#: The commands that run a node, or read its data directory.
_FOR_LOCAL_NODES = frozenset({"serve", "dev", "log"})
_SECTION = "Global options, before or after the command"


def _format_options(command: Any, ctx: Any, formatter: Any) -> None:
    """Write the command's own options first and the global ones in a section of their own."""
    sections: dict[str, list[tuple[str, str]]] = {"Arguments": [], "Options": [], _SECTION: []}
    for parameter in command.get_params(ctx):
        record = parameter.get_help_record(ctx)
        if record is None:
            continue
        if parameter.param_type_name == "argument":
            sections["Arguments"].append(record)
        elif parameter.name in _GLOBAL_NAMES:
            sections[_SECTION].append(record)
        else:
            sections["Options"].append(record)
    for title, records in sections.items():
        if records:
            with formatter.section(title):
                formatter.write_dl(records)


def _with_comments(help_text: str) -> str:
    """Remarks beside examples as shell comments, so that a whole line can be pasted."""
    return re.sub(r"(?m)^( {4}(?:\S+ )*logd(?: \S+)+ {2,})(?=[^\s#])", r"\1# ", help_text)


class Command(TyperCommand):
    """A command that also takes the global options."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.params = [*self.params, *_GLOBAL_PARAMETERS]

    def make_parser(self, ctx: Any) -> Any:
        return noting_flags(super().make_parser(ctx), ctx)

    def format_options(self, ctx: Any, formatter: Any) -> None:
        _format_options(self, ctx, formatter)

    def get_help(self, ctx: Any) -> str:
        return _with_comments(super().get_help(ctx))

    def invoke(self, ctx: Any) -> Any:
        refuse_contradictions(ctx)
        name = ctx.find_root().invoked_subcommand
        if name in _FOR_LOCAL_NODES:
            require_node_support(f"`logd {name}`")
        startup.load(name)
        return super().invoke(ctx)


class Group(TyperGroup):
    """A group of commands that also takes the global options."""

    def __init__(self, **kwargs: Any) -> None:
        super().__init__(**kwargs)
        self.params = [*self.params, *_GLOBAL_PARAMETERS]

    def make_parser(self, ctx: Any) -> Any:
        return noting_flags(super().make_parser(ctx), ctx)

    def format_options(self, ctx: Any, formatter: Any) -> None:
        _format_options(self, ctx, formatter)
        self.format_commands(ctx, formatter)

    def get_help(self, ctx: Any) -> str:
        return _with_comments(super().get_help(ctx))


def group(help_text: str, *, name: str | None = None, cls: type[Group] = Group) -> typer.Typer:
    """A Typer application whose groups and commands take the global options."""
    return typer.Typer(
        name=name,
        cls=cls,
        help=help_text,
        no_args_is_help=True,
        rich_markup_mode=None,
        pretty_exceptions_enable=False,
        context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100},
    )


def command(
    name: str, help_text: str, *, cls: type[Command] = Command
) -> Callable[[Callable[..., None]], typer.Typer]:
    """Decorate a function that is a command of `logd` itself."""

    def make(function: Callable[..., None]) -> typer.Typer:
        made = typer.Typer(add_completion=False)
        made.command(name, cls=cls, help=help_text)(function)
        return made

    return make


def seconds_of(flag: str, text: str) -> float:
    try:
        return parse_timeout_seconds(text)
    except ValueError as error:
        raise UsageProblem(f"{flag}: {error}") from None
