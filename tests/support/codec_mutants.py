"""Planted bugs in the compiled codec, and a run that shows that the tests see each of them.

`python -m tests.support.codec_mutants [NAME ...]` copies the client aside, plants one bug at a
time, builds the extension with gcc's sanitizers and runs the tests that compare the codecs. A bug
that no test sees is a failure. A unit test checks that every anchor is still there.
"""

from __future__ import annotations

import subprocess
import sys
import tempfile
from pathlib import Path

from tests.support import codec_build
from tests.support.codec_build import ROOT
from tests.support.planting import (
    UNTIL_SEEN,
    Mutant,
    Table,
    first_failed,
    likeliest_first,
    plant_in,
    report,
)

#: Those of memory last: they take longest.
TESTS = (
    "tests/unit/wire/test_outlet.py",
    "tests/unit/wire/test_span.py",
    "tests/unit/storage/test_runs.py",
    "tests/unit/wire/test_shortcut.py",
    "tests/unit/wire/test_closed_builder.py",
    "tests/unit/wire/test_compiled.py",
    "tests/unit/wire/test_compiled_writing.py",
    "tests/unit/wire/test_filter.py",
    "tests/unit/wire/test_intake.py",
    "tests/unit/wire/test_intake_records.py",
    "tests/unit/wire/test_compiled_memory.py",
)


MUTANTS = (
    Mutant("run-takes-any-sequence", "runs", "expected == (uint64_t)", "expected <= (uint64_t)"),
    Mutant("run-joins-a-transaction", "runs", "PyDict_GetItem(all->open, id) != NULL", "0"),
    Mutant("run-ignores-producer-epochs", "runs", "!= fields->producer_epoch", "< -1"),
    Mutant("run-not-verified", "runs", "!is_intact(state, bytes + at, size)", "0"),
    Mutant("run-reads-a-cut-batch", "runs", " && size <= available", ""),
    Mutant("run-outgrows-its-segment", "runs", "it->position + size <=", "it->position <="),
    # what is read beyond the end
    Mutant(
        "length-of-a-record-not-checked",
        "decode",
        "size < RECORD_BYTES_MIN - 1\n        || size > from->limit - at)",
        "size < RECORD_BYTES_MIN - 1)",
    ),
    Mutant(
        "empty-record-not-checked",
        "decode",
        "|| size < RECORD_BYTES_MIN - 1\n",
        "|| size < 0\n",
    ),
    # No test can see the upper bound alone: each caller's next step compares with the limit too.
    Mutant(
        "length-of-a-value-not-checked",
        "decode",
        "    if (*size < 0 || *size > limit - *at)\n",
        "    if (0)\n",
    ),
    Mutant(
        "number-read-at-the-end",
        "decode",
        "    if (from < limit && from[0] <= 0x7F) {",
        "    if (from[0] <= 0x7F) {",
    ),
    Mutant(
        "negative-length-is-a-null",
        "decode",
        "    if (*size == -1) {",
        "    if (*size < 0) {",
    ),
    Mutant("batch-may-be-cut", "decode", "&& found->size <= available && ", "&& "),
    Mutant(
        "position-may-be-negative",
        "decode",
        "return position >= 0 && position <= size\n",
        "return position <= size\n",
    ),
    # what is accepted and wrong
    Mutant("bad-text-is-dropped", "decode", '"replace")', '"ignore")'),
    Mutant(
        "number-of-ten-bytes-loses-its-top",
        "decode",
        "(unsigned __int128)*from++ << 7",
        "(unsigned __int128)(*from++ & 1) << 7",
    ),
    Mutant(
        "offsets-may-repeat",
        "decode",
        "        expected = found.offset_delta + 1;\n    }\n    return at == checked->limit;",
        "        expected = found.offset_delta;\n    }\n    return at == checked->limit;",
    ),
    Mutant(
        "offsets-may-leave-the-batch",
        "decode",
        "           && found->offset_delta <= from->fields.last_offset_delta;",
        "           ;",
    ),
    Mutant(
        "timestamps-wrap",
        "decode",
        "return at == end && found->timestamp == time && ",
        "return at == end && ",
    ),
    Mutant(
        "bytes-behind-the-last-record",
        "decode",
        "        *sound = at == from->limit;\n",
        "        *sound = at <= from->limit;\n",
    ),
    Mutant(
        "crc-not-compared",
        "decode",
        "return crc == (uint32_t)",
        "return 1 || crc == (uint32_t)",
    ),
    Mutant(
        "broker-time-not-used",
        "decode",
        "from->fields.attributes & APPEND_TIME_BIT ? from->fields.max_timestamp",
        "from->fields.attributes & 0 ? from->fields.max_timestamp",
    ),
    Mutant(
        "headers-limit-off-by-one",
        "decode",
        "found->headers_count > state->headers_max\n",
        "found->headers_count > state->headers_max + 1\n",
    ),
    # objects
    Mutant(
        "key-tuple-reused-though-kept",
        "iterate",
        "        && Py_REFCNT(self->reused) == 1) {",
        "        && Py_REFCNT(self->reused) >= 1) {",
    ),
    Mutant(
        "view-does-not-keep-its-batch",
        "iterate",
        "    view->owner = Py_NewRef(self->from.owner);",
        "    view->owner = NULL;",
    ),
    Mutant(
        "answer-of-keep-leaks",
        "filter",
        "            Py_DECREF(answer);\n",
        "",
    ),
    Mutant(
        "timestamp-object-leaks",
        "decode",
        "    Py_XDECREF(last->time);\n",
        "",
    ),
    Mutant(
        "list-with-holes-is-seen",
        "decode",
        "    PyObject_GC_UnTrack(list);\n",
        "",
    ),
    Mutant(
        "row-that-may-be-cyclic-is-not-collected",
        "decode",
        "    if (how->cyclic)\n",
        "    if (0)\n",
    ),
    Mutant(
        "rows-are-collected",
        "decode",
        "    if (how->cyclic)\n",
        "    if (1)\n",
    ),
    Mutant(
        "what-stands-before-a-row-is-borrowed",
        "decode",
        "*to++ = Py_NewRef(PyTuple_GET_ITEM(how->before, i));",
        "*to++ = PyTuple_GET_ITEM(how->before, i);",
    ),
    # spans and the outlet
    Mutant("header-name-shared-by-its-latin-1-bytes", "decode", "PyUnicode_IS_ASCII(text) && ", ""),
    Mutant(
        "null-header-shared-with-any",
        "decode",
        "return data == Py_None && value == NULL;",
        "return 1;",
    ),
    Mutant(
        "span-does-not-keep-its-bytes", "span", "PyList_Append(self->owners, from->owner) < 0", "0"
    ),
    Mutant("span-takes-control-batches", "span", "found.fields.attributes & CONTROL_BIT || ", ""),
    Mutant("span-ignores-bytes-behind-the-last-record", "span", "at != from->limit", "0"),
    Mutant("outlet-ignores-the-lock", "outlet", "late ? 0 : may_be_held(self)", "0"),
    Mutant("lease-lasts-at-its-deadline", "lease", "now >= self", "now > self"),
    Mutant("shortcut-ignores-the-turn", "shortcut", "speed_is_over(of->state, of->turn)", "0"),
    Mutant("shortcut-outlives-its-generator", "shortcut", "    self->of->is_open = 0;\n", ""),
    Mutant("row-survives-a-seek", "outlet", " || at->decoded != rows", ""),
    Mutant("converted-row-is-not-collected", "outlet", " || PyObject_IS_GC(value)", ""),
    Mutant("kept-row-is-reused", "span", " && Py_REFCNT(row) == 1", ""),
    Mutant("kept-bytes-are-reused", "decode", " || Py_REFCNT(old) != 1", ""),
    Mutant("kept-headers-are-reused", "decode", " || Py_REFCNT(headers) != 1", ""),
    Mutant("kept-pair-is-reused", "decode", "Py_REFCNT(pair) != 1 || ", ""),
    Mutant("reused-bytes-keep-their-hash", "decode", "    forget_bytes_hash(old);\n", ""),
    # filtering
    Mutant(
        "filter-forgets-the-largest-timestamp",
        "filter",
        "        fields->max_timestamp = max_timestamp;\n",
        "        ;\n",
    ),
    Mutant(
        "horizon-leaves-the-deltas",
        "filter",
        "put_wide(time, (wide)found->timestamp - *horizon)",
        "put_wide(time, (wide)found->timestamp - 0 * *horizon)",
    ),
    # writing
    Mutant("area-becomes-two-batches", "encode", " && area->batch == NULL", ""),
    Mutant(
        "reserve-one-byte-short",
        "encode",
        "        capacity = area->size + more;\n",
        "        capacity = area->size + more - 11;\n",
    ),
    Mutant(
        "full-one-byte-late",
        "encode",
        "(self->size_estimate + (int64_t)more > self->bytes_max\n",
        "(self->size_estimate + (int64_t)more > self->bytes_max + 1\n",
    ),
    Mutant("closed-builder-takes-more", "encode", "    return self->closed\n", "    return 0\n"),
    Mutant(
        "list-of-values-had-the-size-of-before",
        "encode",
        "    for (; at < PySequence_Fast_GET_SIZE(values); at++) {",
        "    for (Py_ssize_t end = PySequence_Fast_GET_SIZE(values); at < end; at++) {",
    ),
    Mutant(
        "value-too-large-is-left-to-append",
        "encode",
        "PyBytes_CheckExact(value) || PyBytes_GET_SIZE(value) > self->state->record_bytes_max)",
        "PyBytes_CheckExact(value))",
    ),
    Mutant(
        "largest-timestamp-is-the-last",
        "encode",
        "    else if (timestamp > self->max_timestamp)\n        self->max",
        "    else\n        self->max",
    ),
    Mutant(
        "key-limit-ignored",
        "encode",
        "        || (int64_t)found->key.size > state->key_bytes_max)\n",
        "        )\n",
    ),
    Mutant(
        "null-header-value-is-empty",
        "encode",
        "    if (data.bytes == NULL) {\n        *to++ = 1;",
        "    if (data.bytes == NULL) {\n        *to++ = 0;",
    ),
    Mutant(
        "text-error-left-set",
        "encode",
        "&size)) == NULL) {\n        PyErr_Clear();\n",
        "&size)) == NULL) {\n",
    ),
    Mutant(
        "made-record-leaks",
        "encode",
        "    Py_XDECREF(made);\n    return index;",
        "    return index;",
    ),
    Mutant(
        "murmur2-tail-in-the-wrong-order",
        "encode",
        "(uint32_t)data[at] << 8 * (at - whole);",
        "(uint32_t)data[at] << 8 * (size - 1 - at);",
    ),
    # what is taken in
    Mutant("more-headers-than-slots", "encode", "found->headers_count == HEADER_SLOTS", "0"),
    Mutant("empty-key-is-none", "intake", "record.key.bytes != NULL", "record.key.size != 0"),
    Mutant("partition-beyond-the-table", "intake", " || partition >= self->open_size", ""),
    Mutant("budget-is-ignored", "intake", "stamp >= -1 && has_room(self)", "stamp >= -1"),
    Mutant("run-spans-two-times", "intake", " || stamp != last->stamp", ""),
    Mutant(
        "method-of-another-object",
        "receipts",
        "PyMethod_GET_SELF(one) == PyMethod_GET_SELF(other)",
        "1",
    ),
    Mutant(
        "receipt-borrows-its-batch",
        "intake",
        "    made->batch = Py_NewRef(batch);",
        "    made->batch = batch;",
    ),
    Mutant(
        "receipt-of-any-class",
        "intake",
        "if (!PyType_Check(args[1]) || !PyType_IsSubtype(type, self->state->receipt_type)) {",
        "if (!PyType_Check(args[1])) {",
    ),
    Mutant(
        "taken-in-by-any-builder",
        "intake",
        "if (args[0] != Py_None && !Py_IS_TYPE(args[0], self->state->builder_type))",
        "if (0)",
    ),
    Mutant(
        "receipt-of-what-is-refused",
        "intake",
        "    if (index < 0) {\n        Py_DECREF(made);",
        "    if (index < -1) {\n        Py_DECREF(made);",
    ),
    Mutant(
        "receipt-leads-nowhere-for-the-collector",
        "receipts",
        "static int receipt_traverse(receipt *self, visitproc visit, void *arg)\n{\n"
        "    Py_VISIT(Py_TYPE(self));\n    Py_VISIT(self->batch);",
        "static int receipt_traverse(receipt *self, visitproc visit, void *arg)\n{\n"
        "    Py_VISIT(Py_TYPE(self));",
    ),
)

TABLE = Table("client/native", MUTANTS, "tests/unit/wire", suffix=".c")


def caught_by(mutant: Mutant) -> str:
    """Run the tests against the planted bug; return the first that fails, '' if none does."""
    with tempfile.TemporaryDirectory() as directory:
        copy = codec_build.copy_client(Path(directory) / "client")
        plant_in(copy / "native" / f"{mutant.module}.c", mutant)
        codec_build.build(copy, flags=codec_build.SANITIZERS)
        options = [*UNTIL_SEEN, "-p", "no:xdist", "-o", f"pythonpath={copy} ."]
        run = subprocess.run(
            [sys.executable, "-m", "pytest", *options, *likeliest_first(TESTS, mutant)],
            cwd=ROOT,
            env=codec_build.sanitized(copy),
            capture_output=True,
            text=True,
            check=False,
        )
    failed = first_failed(run.stdout)
    if failed:
        return failed
    found = [
        line for line in run.stderr.splitlines() if "Sanitizer:" in line or "runtime e" in line
    ]
    if found or run.returncode < 0:
        return f"stopped: {found[0].strip() if found else run.returncode}"
    return "" if run.returncode == 0 else f"exit {run.returncode}"


def main(names: list[str]) -> int:
    """Plant the named bugs, all of them by default; return how many were not seen."""
    return report(MUTANTS, names, caught_by)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
