"""A real node's disk that turns slow, hangs or fills up, by a preloaded library."""

import mmap
import subprocess
from contextlib import contextmanager
from pathlib import Path

from tests.support.codec_build import compiler
from tests.support.needs import need, need_linux

#: A delay, in milliseconds, that lasts until the fault ends.
HUNG = 2**31 - 1
_FIELDS = ("sync_ms", "io_ms", "full", "watched_thread", "hits")


def _library(folder):
    need_linux("LD_PRELOAD")
    need(compiler(), "a preloaded library delays the disk: install gcc")
    library, source = folder / "faulty_disk.so", Path(__file__).with_suffix(".c")
    if not library.exists():
        subprocess.run([compiler(), "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
    return library


class FaultyDisk:
    """The disk under the data directory of a `RealNode`, from the node's next start on."""

    def __init__(self, node):
        self._node, self._report = node, node.log_path.with_suffix(".calls")
        self._report.touch()
        state = node.log_path.with_suffix(".faults")
        state.write_bytes(bytes(4 * len(_FIELDS)))
        with state.open("r+b") as file:
            self._state = memoryview(mmap.mmap(file.fileno(), 0)).cast("i")
        node.set("LD_PRELOAD", str(_library(state.parent)))
        node.set("FAULTY_DISK_ROOT", str(node.data_dir.resolve()))
        node.set("FAULTY_DISK_STATE", str(state))
        node.set("FAULTY_DISK_REPORT", str(self._report))

    def _set(self, **fields):
        for name, value in fields.items():
            self._state[_FIELDS.index(name)] = value

    @contextmanager
    def fault(self, *, sync_ms=0, io_ms=0, full=False):
        """`io_ms` delays each write, read, open, close, stat, rename and unlink."""
        self._set(hits=0, sync_ms=sync_ms, io_ms=io_ms, full=full)
        try:
            yield
        finally:
            self._set(sync_ms=0, io_ms=0, full=False)
        assert self._state[_FIELDS.index("hits")], "no call met the fault"

    def watch_loop(self):
        """Note the file calls of the node's main thread, which runs its event loop."""
        self._set(watched_thread=self._node.pid)

    def calls_of_loop(self):
        """The distinct calls since `watch_loop`, each with its stack."""
        return sorted(set(self._report.read_text().split("\n\n")) - {""})
