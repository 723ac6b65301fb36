"""`--local [DATA_DIR]`: commands over a node's socket file, whose callers are super users."""

from __future__ import annotations

import os
import stat
from typing import TYPE_CHECKING, Annotated, Any, ClassVar

import typer
from logd_wire.errors import AuthError, ConfigError, NetworkError

from logd.cli.connection.connect import open_admin, start_time_limit
from logd.cli.options import Command, Invocation
from logd.platform.node_support import require_node_support
from logd.platform.system import SOCKET_PATH_BYTES_MAX

if TYPE_CHECKING:
    from logd_client import Admin

#: The value of an option that was given without one. No argument of a process can hold it.
BARE = "\0"

Local = Annotated[
    str | None,
    typer.Option(
        "--local",
        metavar="[DATA_DIR]",
        help="Act as a super user through the socket file of the node on this machine. "
        "Default: LOGD__NODE__DATA_DIR, else ./logd-data.",
    ),
]


class LocalCommand(Command):
    """A command with options whose value may be left out, which Typer does not offer."""

    may_be_bare: ClassVar[tuple[str, ...]] = ("--local",)

    def make_parser(self, ctx: Any) -> Any:
        parser: Any = super().make_parser(ctx)
        parse = parser.parse_args
        parser.parse_args = lambda args: parse(self._with_values(args))
        return parser

    def _with_values(self, args: list[str]) -> list[str]:
        end = args.index("--") if "--" in args else len(args)
        filled = [
            f"{word}={BARE}" if word in self.may_be_bare and after.startswith("-") else word
            for word, after in zip(args[:end], [*args[1:], "-"], strict=False)
        ]
        return filled + args[end:]


def admin_for(invocation: Invocation, local: str | None, *, has_fallback: bool = False) -> Admin:
    """An Admin over the socket file with --local, which reads no profile; else the usual one.

    `has_fallback`: the caller uses the flags for the network if there is no socket file.
    """
    from urllib.parse import quote

    from logd_client import Admin

    if local is None:
        return open_admin(invocation)
    start_time_limit(invocation)
    path = socket_path(invocation, local)
    flags = {
        "-b": invocation.bootstrap,
        "--profile": invocation.profile,
        "-X": invocation.properties,
    }
    for flag, value in flags.items():
        if value and not has_fallback:
            invocation.refuse_unused(flag, f"with --local, which acts on the node at {path}")
    if invocation.verbose:
        invocation.say(f"connecting to {path} (flag --local)")
    address = "unix:" + quote(os.fsencode(path))
    return Admin(address, client_id="logd-cli", security_protocol="PLAINTEXT")


def socket_path(invocation: Invocation, local: str) -> str:
    """The socket file that `local` names, or the one inside. Raises why it cannot be used."""
    require_node_support("--local")
    if not local:
        raise ConfigError("--local is empty", hint="is a shell variable not set?")
    environ = invocation.environ
    if local == BARE:
        folder = environ.get("LOGD__NODE__DATA_DIR") or "logd-data"
        local = (environ.get("LOGD__LISTENERS__LOCAL") or "DATA_DIR").replace("DATA_DIR", folder)
    path = os.path.abspath(os.path.join(local, "local.sock") if os.path.isdir(local) else local)
    if len(os.fsencode(path)) > SOCKET_PATH_BYTES_MAX:
        raise NetworkError(
            f"{path} is too long for a socket file",
            hint=f"give a path of at most {SOCKET_PATH_BYTES_MAX} bytes to listeners.local "
            "and --local",
        )
    try:
        if stat.S_ISSOCK(os.stat(path).st_mode):
            return path
    except PermissionError:
        raise AuthError(
            f"no permission to open {path}", hint="run this as the node's user: sudo -u logd …"
        ) from None
    except (FileNotFoundError, NotADirectoryError):
        pass
    raise NetworkError(
        f"there is no socket file at {path}",
        hint="is the node running? --local takes its data directory, or its listeners.local",
    )
