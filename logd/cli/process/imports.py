"""Cheaper imports for the process of a short command. See decision 54."""

from __future__ import annotations

import _thread
import contextlib
import importlib.util
import marshal
import os
import struct
import sys
from collections.abc import Sequence
from functools import partial
from importlib.machinery import ModuleSpec, SourceFileLoader
from types import CodeType, ModuleType
from typing import Any

_SYSTEMS = {"linux": "Linux", "darwin": "Darwin", "win32": "Windows"}
#: Modules that typer, asyncio, protobuf or logd import, and that a short command seldom uses.
#: Beside each is what those read of it while they are imported; `...` is a function to call later.
SELDOM_USED: dict[str, dict[str, object]] = {
    "asyncio.sslproto": {},
    "asyncio.staggered": {},
    "base64": {},
    "calendar": {},
    "difflib": {"get_close_matches": ...},
    "gettext": {"gettext": ...},
    "google.protobuf.descriptor_database": {},
    "google.protobuf.internal.python_message": {},
    "google.protobuf.text_encoding": {},
    "hpack.huffman_table": {"decode_huffman": ...},
    "json": {},
    "platform": {"system": lambda: _SYSTEMS.get(sys.platform, sys.platform)},
    "shellingham": {},
    "shlex": {},
    "shutil": {"get_terminal_size": ...},
    "subprocess": {"PIPE": -1, "STDOUT": -2, "DEVNULL": -3},
    "textwrap": {},
    "tokenize": {},
    "zlib": {},
    "zstandard": {},
}
_REPLACING = _thread.allocate_lock()
#: Python's version, no flags, and the time and size of the source (PEP 552).
_BYTECODE_HEADER = struct.Struct("<4s4xII")


def shorten() -> None:
    """Call it before the imports that are to gain."""
    if not (sys.flags.optimize or sys.pycache_prefix):
        sys.meta_path.insert(0, SubmoduleFinder)
    for name, given in SELDOM_USED.items():
        import_at_first_use(name, given)
    if importlib.util.find_spec("lz4"):
        import_at_first_use("lz4.frame", {})


def import_at_first_use(name: str, given: dict[str, object]) -> None:
    """Put a stand-in where `import` finds it. It imports the module when a name is read that is
    not `given`. With `LazyLoader`, the `import` statement itself would load it."""
    stand_in = ModuleType(name)

    def find(attribute: str) -> Any:
        # `from … import` asks for `__path__`, and code that looks through all modules for others.
        is_public = attribute == "__all__" or not attribute.startswith("__")
        if not is_public and (given or attribute != "__path__"):
            raise AttributeError(attribute)
        with _REPLACING:
            if sys.modules.get(name) is stand_in:
                del sys.modules[name]
        found = vars(stand_in)[attribute] = getattr(importlib.import_module(name), attribute)
        return found

    def call(function: str, /, *args: object, **options: object) -> object:
        return find(function)(*args, **options)

    for attribute, value in given.items():
        setattr(stand_in, attribute, partial(call, attribute) if value is ... else value)
    vars(stand_in)["__getattr__"] = find
    sys.modules.setdefault(name, stand_in)


class SubmoduleFinder:
    """Finds a module of a package whose bytecode is up to date, with one `stat` and one read.

    Python's own finders and loader take twice as long. They get every other case.
    """

    @staticmethod
    def find_spec(
        name: str, path: Sequence[str] | None, _target: object = None, /
    ) -> ModuleSpec | None:
        if not isinstance(path, list) or len(path) != 1:
            return None
        stem = name.rpartition(".")[2]
        source = f"{path[0]}{os.sep}{stem}.py"
        cached = f"{path[0]}/__pycache__/{stem}.{sys.implementation.cache_tag}.pyc"
        with contextlib.suppress(OSError, struct.error), open(cached, "rb", buffering=0) as file:
            status, data = os.stat(source), file.read()
            expected = (importlib.util.MAGIC_NUMBER, int(status.st_mtime), status.st_size)
            if _BYTECODE_HEADER.unpack_from(data) == expected:
                code = marshal.loads(data[_BYTECODE_HEADER.size :])
                # In a tree that was moved, the code names other files.
                if code.co_filename == source:
                    spec = ModuleSpec(name, _Loader(name, source, code), origin=source)
                    spec.has_location, spec.cached = True, cached
                    return spec
        return None


class _Loader(SourceFileLoader):
    """Has the code of its module already, for one use."""

    def __init__(self, name: str, source: str, code: CodeType) -> None:
        super().__init__(name, source)
        self._code: CodeType | None = code

    def get_code(self, fullname: str) -> CodeType | None:
        code, self._code = self._code, None
        return code or super().get_code(fullname)
