"""`logd definitions import`: check all of a file, make the changes, and report."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from logd_wire.text import NotText, read_text
from logd_wire.words import counted, printable

from logd.cli.actions.retention_change import announce_policy
from logd.cli.connection.connect import open_admin
from logd.cli.exits import ExitCode, UsageProblem, complain
from logd.cli.input.arguments import file_or_stdin
from logd.cli.options import Invocation
from logd.cli.terminal.output import TitledTable, emit
from logd.cli.terminal.status_line import StatusLine
from logd.definitions.cluster import read_image
from logd.definitions.document import SECTIONS, BadDefinitions, Document
from logd.definitions.expiry import expiry_warning
from logd.definitions.importing import keep_originals, plan_import
from logd.definitions.originals import passes_strict
from logd.definitions.plan import Plan
from logd.definitions.policies import preview_policies


def import_file(
    invocation: Invocation,
    path: str,
    vhost: str | None,
    *,
    dry_run: bool,
    strict: bool,
    forget_others: bool,
) -> ExitCode:
    with open_admin(invocation) as admin:
        try:
            document = Document(read_text(file_or_stdin(path)), vhost)
            image = read_image(admin)
            plan = plan_import(admin, image, document)
            expiring = expiry_warning(image, document)
        except (BadDefinitions, NotText) as error:
            raise UsageProblem(f"{path}: {error}. Nothing was changed.") from None
        if document.entries("users") and admin.describe_security().mode == "report":
            invocation.say("the file's permissions limit nobody until `logd security enforce`")
        notes: list[str] = []
        is_refused = strict and not passes_strict(document, plan)
        is_applied = not (dry_run or is_refused)
        if plan.limiting and not is_refused:
            preview = partial(preview_policies, plan)
            announce_policy(invocation, f"Import {path}?", preview, dry_run=dry_run)
        if is_applied:
            with _progress(invocation) as line:
                plan.apply(line.write)
                if plan.omitted or image.topology.originals:
                    notes += keep_originals(
                        admin, document, plan, vhost, forget_others=forget_others
                    )
    _report(invocation, plan, is_applied=is_applied)
    for note in filter(None, [expiring, *notes]):
        complain(printable(note))
    if is_refused:
        complain("the file cannot be carried over in full, so --strict has changed nothing")
        return ExitCode.FAILED
    verb = "made" if is_applied else "dry run: would make"
    invocation.say(f"{verb} {counted(len(plan.changes), 'change')}")
    return ExitCode.OK


@contextmanager
def _progress(invocation: Invocation) -> Iterator[StatusLine]:
    line = StatusLine(invocation, tells=True)
    try:
        yield line
    except BaseException:
        line.clear()
        complain("the import is incomplete; run the same command again to continue")
        raise
    line.clear()


def _report(invocation: Invocation, plan: Plan, *, is_applied: bool) -> None:
    changed = Counter((each.entry.section, each.action) for each in plan.changes)
    rows = [
        (section, changed[section, "create"], changed[section, "update"], plan.unchanged[section])
        for section in SECTIONS
    ]
    rows = [row for row in rows if any(row[1:])]
    tables: list[TitledTable] = [("Entries", ("LIST", "CREATE", "UPDATE", "UNCHANGED"), rows)]
    if updates := [(str(each.entry),) for each in plan.changes if each.action == "update"]:
        tables.append(("Updates", ("ENTRY",), updates))
    if plan.omitted:
        tables.append(("Not carried over", ("ENTRY", "REASON"), plan.omitted))
    document = {
        "applied": is_applied,
        "changes": [{"entry": str(each.entry), "action": each.action} for each in plan.changes],
        "unchanged": plan.unchanged.total(),
        "not_carried_over": [{"entry": entry, "reason": reason} for entry, reason in plan.omitted],
    }
    names = [str(each.entry) for each in plan.changes]
    emit(invocation, document=document, tables=tables, names=names, wrap=True)
    if plan.omitted:
        entries = len({entry for entry, _ in plan.omitted})
        invocation.say(f"not carried over in full: {entries:,} of the file's entries")
