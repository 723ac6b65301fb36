"""`logd serve`."""

from __future__ import annotations

import contextlib
import gc
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Annotated

import typer
from logd_wire.errors import InvalidConfigError
from logd_wire.text import NotText, read_text

from logd.cli.exits import UsageProblem
from logd.cli.input.arguments import file_or_stdin
from logd.cli.options import (
    CONSOLE_PORT_DEFAULT,
    ConsolePort,
    Invocation,
    NoConsole,
    command,
    invocation_of,
)
from logd.model.addresses import with_port

if TYPE_CHECKING:
    from logd.model.listeners import ListenersSection
    from logd.model.node_config import NodeConfig, NodeConfigEntry

HELP = """Run a node until Ctrl-C or SIGTERM.

Settings come from flags, then LOGD__SECTION__KEY variables, then the file, then the defaults;
--print-config shows each with its source.

\b
Examples:
  logd serve --dev                         a folder in /tmp; Kafka at port 9092, AMQP at 5672
  logd serve --dev --data-dir ./data       the same, and the data stays
  logd serve --config logd.toml
  LOGD__LISTENERS__GRPC=127.0.0.1:17171 logd serve --data-dir /var/lib/logd
  logd serve --config logd.toml --print-config
"""


@command("serve", HELP)
def serve(
    ctx: typer.Context,
    config: Annotated[
        str | None, typer.Option("--config", metavar="FILE", help="TOML configuration file.")
    ] = None,
    node_id: Annotated[
        int | None, typer.Option("--node-id", min=0, metavar="N", help="Id of this node.")
    ] = None,
    data_dir: Annotated[
        str | None, typer.Option("--data-dir", metavar="DIR", help="Where everything is stored.")
    ] = None,
    dev: Annotated[
        bool,
        typer.Option(
            "--dev",
            help="For development: a temporary folder unless --data-dir is given, topics are "
            "created by producing to them, Kafka clients are served at 127.0.0.1:9092, AMQP "
            "clients at 127.0.0.1:5672, the schema registry at http://127.0.0.1:8081 if its extra "
            "is installed, and the web console at http://127.0.0.1:7188.",
        ),
    ] = False,
    port: Annotated[
        int | None,
        typer.Option(
            "--port", min=0, max=65535, metavar="N", help="Port for clients; 0 picks a free port."
        ),
    ] = None,
    print_config: Annotated[
        bool, typer.Option("--print-config", help="Print every setting with its source and stop.")
    ] = False,
    console_port: ConsolePort = None,
    no_console: NoConsole = False,
) -> None:
    """Run a node until Ctrl-C or SIGTERM."""
    invocation = invocation_of(ctx)
    if console_port is not None and not dev:
        raise UsageProblem("--console-port needs --dev (beside any other node, run `logd console`)")
    if console_port is None:
        console_port = 0 if port == 0 else CONSOLE_PORT_DEFAULT
    flags = _flags(node_id=node_id, data_dir=data_dir)
    load = partial(_load, config, _read(config), invocation.environ, dev=dev)
    node_config, entries = load(flags)
    if port is not None:
        flags["listeners.grpc"] = with_port(node_config.listeners.grpc, port)
    with contextlib.ExitStack() as stack:
        if dev and not print_config and not _data_dir_chosen(entries):
            flags["node.data_dir"] = stack.enter_context(_temporary_folder())
        node_config, entries = load(flags)
        if print_config:
            _print_config(invocation, entries)
        else:
            console = console_port if dev and not no_console else None
            _run(invocation, node_config, entries, console, dev=dev)


def _flags(*, node_id: int | None, data_dir: str | None) -> dict[str, str]:
    flags = {}
    if node_id is not None:
        flags["node.id"] = str(node_id)
    if data_dir is not None:
        flags["node.data_dir"] = data_dir
    return flags


def _read(path: str | None) -> str | None:
    if path is None:
        return None
    try:
        return read_text(file_or_stdin(path))
    except NotText as error:
        raise UsageProblem(f"--config: {path}: {error}") from None
    except OSError as error:
        raise UsageProblem(f"--config: cannot read {path}: {error.strerror}") from None


def _load(
    path: str | None,
    text: str | None,
    environ: Mapping[str, str],
    flags: Mapping[str, str],
    *,
    dev: bool,
) -> tuple[NodeConfig, list[NodeConfigEntry]]:
    """The configuration in force. Raises UsageProblem, which names the file where that is wrong."""
    from logd.cli.local.memory_limit import fitting_budgets, queue_state_budget
    from logd.model.listeners import (
        DEV_AMQP_ADDRESS,
        DEV_KAFKA_ADDRESS,
        DEV_SCHEMA_REGISTRY_ADDRESS,
    )
    from logd.model.node_config import load_node_config
    from logd.schemas.checker import missing_libraries

    for_dev = {
        "auto.create.topics.enable": "true",
        "listeners.kafka": DEV_KAFKA_ADDRESS,
        "listeners.amqp": DEV_AMQP_ADDRESS,
    }
    if dev and not missing_libraries():
        for_dev["listeners.schema_registry"] = DEV_SCHEMA_REGISTRY_ADDRESS
    defaults = queue_state_budget() | (for_dev if dev else {})
    load = partial(load_node_config, file_text=text, environ=environ, flags=flags)
    # A configuration that needs the built-in budgets keeps them.
    with contextlib.suppress(InvalidConfigError):
        return load(defaults=defaults | fitting_budgets())
    try:
        return load(defaults=defaults)
    except InvalidConfigError as error:
        problem = str(error)
        if problem.startswith("file: "):
            problem = f"{path}: {problem.removeprefix('file: ')}"
        raise UsageProblem(problem) from None


def _data_dir_chosen(entries: Sequence[NodeConfigEntry]) -> bool:
    return any(entry.name == "node.data_dir" and entry.source != "default" for entry in entries)


@contextlib.contextmanager
def _temporary_folder() -> Iterator[str]:
    with tempfile.TemporaryDirectory(prefix="logd-dev-", ignore_cleanup_errors=True) as folder:
        yield folder


def _print_config(invocation: Invocation, entries: Sequence[NodeConfigEntry]) -> None:
    from logd.cli.terminal.output import emit

    emit(
        invocation,
        document={entry.name: {"value": entry.value, "source": entry.source} for entry in entries},
        tables=[
            (
                "config",
                ["KEY", "VALUE", "SOURCE"],
                [[entry.name, entry.value, entry.source] for entry in entries],
            )
        ],
        names=[entry.name for entry in entries],
    )


def _run(
    invocation: Invocation,
    config: NodeConfig,
    entries: Sequence[NodeConfigEntry],
    console_port: int | None,
    *,
    dev: bool,
) -> None:
    from logd.cli.actions.start_notes import note_codec, note_free_space, note_schemas, note_system
    from logd.cli.terminal.log_format import log_to_stderr
    from logd.node.network.reserved_ports import reserved_ports

    def ready(listeners: ListenersSection) -> None:
        note_free_space(config)
        if dev:
            note_schemas()
        if console_port is not None:
            _offer_console(stack, config, listeners.advertised, console_port)
        _print_address(listeners.advertised)

    log_to_stderr(invocation, node_id=config.node.id)
    note_codec(invocation.environ)
    if not dev:
        note_system()
    # Imports take most of the start, and Kafka clients can connect meanwhile.
    with reserved_ports(config) as reserved, contextlib.ExitStack() as stack:
        gc.disable()
        from logd.app import run

        run(reserved, entries, ready)


def _offer_console(
    stack: contextlib.ExitStack, config: NodeConfig, address: str, port: int
) -> None:
    import logging

    from logd.cli.local.console_socket import NodeConsole

    logger = logging.getLogger("logd.serve")
    console = stack.enter_context(contextlib.closing(NodeConsole()))
    ca = config.tls.ca if "grpc" in config.tls.listeners else None
    if url := console.offer(port, address, ca, logger.warning):
        logger.info("the console is at %s", url)


def _print_address(address: str) -> None:
    """The node's only line on stdout: where it answers, for scripts that asked for port 0."""
    print(address, flush=True)
