"""Every command that the console shows runs as it is, in a shell without settings."""

import asyncio
import html
import os
import re
import sys
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import pytest
from logd_client import TopicPartition
from logd_client.aio import App, Producer

from logd.reports.commands import with_options
from tests.integration.console.test_queues import fail
from tests.support.console import console_at, tags_of
from tests.support.logins import set_mode, set_user
from tests.support.rights import ROOT, rule

_SHOWN = re.compile(r'class="command"><code>(.*?)</code>|<button [^>]*title="([^"]*)"', re.S)
#: What a user puts in place of the capital words.
_FILLED = {
    "MODULE:APP": "tasks:app",
    "TASK DATA": "t {}",
    "EXCHANGE KEY BODY": "amq.default q x",
    "NAME=VALUE": "retention.ms=-1",
}
#: These remove what others work on, so they run last, in this order.
_LAST = (
    "queue retry q --where",
    "queue retry q -b",
    "queue discard q --where",
    "purge",
    "worker run",
    "unsch",
    "delete",
)
#: These go on until they are stopped.
_ENDLESS = re.compile(r"consume(?!.* -e )(?!.* -o \d+:\d+)")


async def commands_of(visitor, *starts, only="/"):
    """Those on every page below `only` that links lead to, one page of each kind."""
    lines, kinds, paths = {}, set(), list(starts)
    while paths:
        parts = urlsplit(path := paths.pop(0))
        query = parse_qs(parts.query)
        kind = (
            re.sub(r"\d+", "", parts.path),
            *sorted(query),
            *query.get("state", query.get("show", ())),
        )
        if kind in kinds or len(query) > 2 or re.search("download|/value|static", path):
            continue
        kinds.add(kind)
        page = await visitor.get(path)
        lines |= {html.unescape(box or title): None for box, title in _SHOWN.findall(page.text)}
        paths += [each["href"] for each in tags_of(page, "a") if each["href"].startswith(only)]
    return [each for each in lines if "logd " in each]


def one_of_each_shape(lines):
    """No two of them change the same job."""
    chosen, used = {}, set()
    for line in lines:
        shape = (
            *re.findall(r"logd (consume|produce|\w+ \w+)", line),
            *re.findall(r" (--?[a-zA-Z]+)", line),
        )
        job = re.search(r"queue (?!show)\w+ (\S+ --at \S+)", line)
        if shape not in chosen and not (job and job[1] in used):
            chosen[shape] = line
            used.add(job and job[1])
    rank = lambda line: max([at for at, word in enumerate(_LAST) if word in line], default=-1)  # noqa: E731
    return sorted(chosen.values(), key=rank)


async def complaint_of(line, folder):
    """Runs the line. None if it succeeds."""
    for placeholder, value in _FILLED.items():
        line = line.replace(placeholder, value)
    environ = {
        "PATH": f"{Path(sys.executable).parent}:{os.defpath}",
        "HOME": str(folder),
    }
    if "sasl.username" in line:
        environ["LOGD_SASL_PASSWORD"] = "right"
        if "worker run" in line:
            # The App reads the environment by itself, and refuses a password without a name.
            environ["LOGD_SASL_USERNAME"] = "ann"
    is_endless = bool(_ENDLESS.search(line))
    process = await asyncio.create_subprocess_exec(
        "bash", "-o", "pipefail", "-c", line + " --timeout 2" * is_endless,
        cwd=folder, env=environ, stdin=-3, stdout=-3, stderr=-1,
    )  # fmt: skip
    if "worker run" in line:
        # A worker takes no --timeout. It reports its start, and ends with 0 at a signal.
        while (report := await process.stderr.readline()) and b"working on" not in report:
            line += f"\n{report.decode()}"
        if report:
            process.terminate()
    said = (await process.communicate())[1].decode()
    return None if process.returncode in (0, 124 * is_endless) else f"{line}: {said}"


async def fill(console):
    async with App(console.address) as app, Producer(console.address) as producer:
        await console.admin.create_topic("orders", partitions=1)
        await producer.send_and_wait("orders", b"one", key=b"k")
        await console.admin.alter_group_offsets(
            "g", {TopicPartition("orders", 0): 0}, dry_run=False
        )
        queue = app.queue("q")
        await fail(queue, "a", "b", "c")
        await queue.add_many(queue.job("t", delay=delay) for delay in (None, 3600) * 3)
        await queue.add_many([queue.job("root", id="root").after(queue.job("leaf"))])
        await queue.schedule("daily", "t", every=86_400)
        await app.queue("idle").add("t")


@pytest.mark.timeout(600)
async def test_every_shown_command_runs(console, tmp_path):
    (tmp_path / "tasks.py").write_text(
        "from logd_client import App\napp = App()\napp.queue('q').task(name='t')(lambda: 1)\n"
    )
    (tmp_path / "order.avsc").write_text('"string"')
    lines = await commands_of(console, "/")
    await fill(console)
    await set_user(console.node)
    rules = ["ALL topic *", "ALL group *", "ALL cluster"]
    await set_mode(console.node, "report")
    await console.node.services.security.change_acls(ROOT, list(map(rule, rules)), [])
    # The hints of an empty cluster create what they name.
    hints = one_of_each_shape(each for each in lines if "user add" not in each)
    said = [
        await complaint_of(
            each.replace(" orders", " first").replace(" NAME ", " second "), tmp_path
        )
        for each in hints
    ]
    await set_mode(console.node, "enforced")
    async with console_at(console.address) as ann:
        await ann.login("ann", "right")
        starts = (
            "/groups/g/seek?to=end",
            "/exchanges?exchange=amq.default&key=q",
            "/queues/q?search=zz",
        )
        lines = await commands_of(ann, "/queues/q", "/topics/orders", "/", *starts)
    assert not [each for each in lines if "right" in each]
    chosen = one_of_each_shape(lines)
    assert len(chosen) > 30
    said += [await complaint_of(each, tmp_path) for each in chosen]
    assert not any(said), "\n".join(filter(None, said))


def test_options_go_behind_each_command_and_never_into_quotes():
    for line, wanted in {
        "logd a 'x | logd -- y'": "logd a 'x | logd -- y' -b h",
        "echo logd | logd a -- -t": "echo logd | logd a -b h -- -t",
        "logd a && logd b < f": "logd a -b h && logd b -b h < f",
        "logd a -b h": "logd a -b h",
        "logd a --id -b": "logd a --id -b -b h",
    }.items():
        assert with_options(line, ["-b", "h"]) == wanted
