"""The checker's child process: it answers pickled questions on a socket, one at a time."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import pickle
import signal
import socket
import sys
import threading
import warnings
from collections.abc import Callable
from types import ModuleType
from typing import Any, Final

from logd_wire.installing import install_command
from logd_wire.limits import MIB
from logd_wire.platform.processes import lifeline_watch
from logd_wire.text import NotText, text_of

from logd.model.schemas import (
    Flaw,
    GivenSchema,
    Imports,
    Parsed,
    Reference,
    Resolved,
    Schema,
    SchemaError,
    SchemaType,
)
from logd.platform.children import cap_memory
from logd.schemas.checker import LIBRARIES, PROBLEMS_MAX, CheckResult
from logd.schemas.documents import dump, invalid, load

_NICENESS: Final = 10
#: The libraries need many frames for each level of a schema.
_FRAMES: Final = 4000
_MESSAGE_CHARACTERS: Final = 600


def parse(module: Any, given: GivenSchema, imports: Imports, normalize: bool) -> Schema:
    parsed: Parsed = module.parse(_text(given), imports, normalize=normalize)
    references = given.references
    if normalize:
        references = tuple(sorted(references, key=lambda each: each.name))
    return _stored(given.type, parsed, references)


def _text(given: GivenSchema) -> str:
    """Scripts pass a file on as they have read it, with its mark and line ends."""
    try:
        return text_of(given.text.encode(errors="surrogatepass"))
    except NotText as error:
        raise invalid(str(error)) from None


def _unchecked(_module: Any, given: GivenSchema) -> Schema:
    document = load(_text(given))
    if not isinstance(document, dict):
        raise invalid("it is not a JSON object")
    text = dump(document)
    return _stored(given.type, Parsed(text, b"", text.encode()), given.references)


def _write_out(module: Any, schema: Resolved) -> Schema:
    return _stored(schema.schema.type, module.write_out(schema), ())


def _flaws(module: Any, new: Resolved, latest: Resolved | None) -> list[Flaw]:
    found = list(module.flaws(new))
    inherited = set(module.flaws(latest)) if found and latest else set()
    added = sorted(set(found) - inherited, key=lambda each: (not each.is_refused, each.text))
    return [each._replace(text=_short(each.text)) for each in added[:PROBLEMS_MAX]]


def _problems(module: Any, reader: Resolved, writer: Resolved) -> list[str]:
    return [_short(each) for each in module.problems(reader, writer)[:PROBLEMS_MAX]]


def _stored(kind: SchemaType, parsed: Parsed, references: tuple[Reference, ...]) -> Schema:
    named = sorted((each.name, each.subject, each.version) for each in references)
    digest = hashlib.sha256(json.dumps([kind, named]).encode() + parsed.canonical).digest()
    return Schema(kind, parsed.text, references, parsed.serialized, digest)


_VERBS: Final[dict[str, Callable[..., object]]] = {
    "parse": parse,
    "unchecked": _unchecked,
    "write_out": _write_out,
    "flaws": _flaws,
    "problems": _problems,
}


def _module_of(kind: SchemaType) -> ModuleType:
    match kind:
        case SchemaType.AVRO:
            # Its libraries are optional, and slow to import.
            from logd.schemas import avro

            return avro
        case SchemaType.JSON:
            # Its libraries are optional, and slow to import.
            from logd.schemas import json_schema

            return json_schema
        case SchemaType.PROTOBUF:
            # Its libraries are optional, and slow to import.
            from logd.schemas import protobuf

            return protobuf


def _answer(question: tuple[Any, ...], cpu_s: float, memory_bytes: int) -> CheckResult:
    verb, kind, *arguments = question
    try:
        module = _module_of(kind)
        # SIGPROF ends the process, also in the middle of a library's C code.
        signal.setitimer(signal.ITIMER_PROF, cpu_s)
        return CheckResult(_VERBS[verb](module, *arguments))
    except ImportError as error:
        hint = f"on the node: {install_command(*LIBRARIES.values())}"
        return CheckResult(refusal=f"this node lacks {error.name}", hint=hint)
    except SchemaError as error:
        reason = error.message.removeprefix("Invalid schema: ")
        return CheckResult(refusal=_short(reason), hint=error.hint)
    except RecursionError:
        return CheckResult(refusal="too deep: its types refer to each other in too long a chain")
    except MemoryError:
        return CheckResult(refusal=f"it takes more than {memory_bytes // MIB} MiB to check")
    except Exception as error:
        # The libraries meet some malformed schemas with a TypeError or the like.
        return CheckResult(refusal=_short(f"it is malformed ({type(error).__name__}: {error})"))
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)


def _short(message: str) -> str:
    """Cut out the middle: a library may quote a whole schema before it gives its reason."""
    half = _MESSAGE_CHARACTERS // 2
    if len(message) > _MESSAGE_CHARACTERS:
        message = f"{message[:half]} … {message[-half:]}"
    return message.encode(errors="replace").decode()


def main(descriptor: int, cpu_s: float, memory_bytes: int) -> None:
    if watch := lifeline_watch():
        threading.Thread(target=watch, daemon=True).start()
    os.nice(_NICENESS)
    cap_memory(memory_bytes)
    sys.setrecursionlimit(_FRAMES)
    signal.signal(signal.SIGPROF, signal.SIG_DFL)
    # A warning about a user's schema does not belong in the node's log.
    warnings.simplefilter("ignore")
    link = socket.socket(fileno=descriptor)
    with contextlib.suppress(EOFError, ConnectionError), link, link.makefile("rb") as questions:
        while True:
            link.sendall(pickle.dumps(_answer(pickle.load(questions), cpu_s, memory_bytes)))


if __name__ == "__main__":
    main(int(sys.argv[1]), float(sys.argv[2]), int(sys.argv[3]))
