"""The changes to a whole queue and to single jobs."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from logd_client.aio import StoredJob
from logd_client.queue_values import JobStateError
from logd_wire.words import counted

from logd.console.queues.links import TONES, NamedQueue, job_page
from logd.console.typed import plain
from logd.console.web import PageRequest, Problem, Response
from logd.reports.flow_question import question_for
from logd.reports.queues import fingerprint, job_arguments
from logd.reports.times import parse_option_duration_ms

IDS_MAX: Final = 100
#: A job whose queue does not answer is given up after so long.
_ADDING_MS: Final = 10_000
_DID: Final = {
    "retry": "Retried",
    "cancel": "Cancelled",
    "discard": "Discarded",
    "reschedule": "Ended the delay of",
}
_LOST: Final = "The data and the outcome are lost, and the id is free again."


async def pause(request: PageRequest) -> Response:
    queue = NamedQueue(request)
    await queue.counts()
    await queue.admin.pause()
    return request.done(f"Paused {queue.name}.", to=queue.url(), command=queue.line("pause"))


async def resume(request: PageRequest) -> Response:
    queue = NamedQueue(request)
    await queue.counts()
    await queue.admin.resume()
    return request.done(f"Resumed {queue.name}.", to=queue.url(), command=queue.line("resume"))


async def purge_key(request: PageRequest) -> Response:
    queue, key = NamedQueue(request), request.required("key")
    await queue.counts()
    await queue.require("DELETE")
    line = queue.line("purge", options=["--key", key])
    question = f"Discard all waiting and delayed jobs with the key {key!r}?"
    text = "That includes those that arrive until you answer. Jobs that a worker holds stay."
    if ask := request.confirm(question, text, command=line, button="Purge"):
        return ask
    message = f"Discarded {counted(await queue.admin.purge(key=key), 'job')} with the key {key!r}."
    return request.done(message, to=queue.url(), command=line)


async def add(request: PageRequest) -> Response:
    queue, task = NamedQueue(request), request.required("task").strip()
    if not task:
        raise Problem(400, "The field `task` has only spaces.", hint="Give the name of a task.")
    try:
        arguments, exact = job_arguments(request.text("data").strip() or "{}")
    except ValueError as error:
        raise Problem(400, f"The data {error}") from None
    job_id, key = request.text("id") or None, request.text("key") or None
    delay, ttl = _seconds(request, "delay"), _seconds(request, "ttl")
    priority = request.integer("priority", None)
    # An App would create a missing queue.
    await queue.counts()
    async with request.clients.app(delivery_timeout_ms=_ADDING_MS) as app:
        target = app.queue(queue.name)
        job = target.job(
            task, arguments, id=job_id, key=key, delay=delay, ttl=ttl, priority=priority
        )
        (added,) = await target.add_many([job._replace(value=exact.encode(errors="replace"))])
    given = {name: request.text(name) for name in ("id", "key")}
    given |= {name: plain(request.text(name)) for name in ("delay", "ttl", "priority")}
    options = [word for name, text in given.items() if text for word in (f"--{name}", text)]
    message = f"Added the job {added.id}."
    if added.deduplicated:
        message = f"Nothing was added: {queue.name} has a job {added.id} already."
    to = job_page(
        request, queue.name, added.id, added.partition, f"{added.partition}-{added.offset}"
    )
    return request.done(message, to=to, command=queue.line("add", task, exact, options=options))


def _seconds(request: PageRequest, name: str) -> float | None:
    try:
        return (
            parse_option_duration_ms(text) / 1000 if (text := plain(request.text(name))) else None
        )
    except ValueError as error:
        raise Problem(400, f"`{name}`: {error}") from None


async def run_schedule(request: PageRequest) -> Response:
    queue, name = NamedQueue(request), request.path["schedule"]
    await queue.counts()
    async with request.clients.app(delivery_timeout_ms=_ADDING_MS) as app:
        added = await app.queue(queue.name).run_schedule(name)
    to = job_page(
        request, queue.name, added.id, added.partition, f"{added.partition}-{added.offset}"
    )
    return request.done(
        f"Added a job of the schedule {name}.", to=to, command=queue.line("run", name)
    )


async def remove_schedule(request: PageRequest) -> Response:
    queue, name = NamedQueue(request), request.path["schedule"]
    await queue.counts()
    await queue.require("WRITE")
    found = next((each for each in await queue.admin.schedules() if each.name == name), None)
    if found is None:
        raise Problem(404, f"{queue.name} has no schedule {name!r}.")
    line = queue.line("unschedule", name)
    text = "The jobs that it has added stay, except the delayed one of a BullMQ scheduler."
    if found.module:
        text += f" The next worker that starts with {found.module} declares it again."
    if ask := request.confirm(f"Remove the schedule {name}?", text, command=line, button="Remove"):
        return ask
    await queue.admin.unschedule(name)
    return request.done(f"Removed the schedule {name}.", to=queue.url(), command=line)


async def run_now(request: PageRequest) -> Response:
    return await change_jobs(request, "reschedule", [request.path["id"]])


async def retry(request: PageRequest) -> Response:
    return await change_jobs(request, "retry", [request.path["id"]])


async def cancel(request: PageRequest) -> Response:
    return await change_jobs(request, "cancel", [request.path["id"]])


async def cancel_flow(request: PageRequest) -> Response:
    queue = NamedQueue(request)
    job = await queue.job(request.path["id"])
    members, line = await job.flow(), queue.job_line("cancel", job, options=["--flow"])
    if all(each.has_ended for each in members):
        raise Problem(409, "Every job of this flow has ended.", hint="There is nothing to cancel.")
    for name in dict.fromkeys(each.queue for each in members if not each.has_ended):
        await request.require("DELETE", "topic", name)
    text = (
        "Jobs that no worker holds fail as cancelled, and running ones are told to stop. That "
        "includes children that these jobs add until you answer."
    )
    if ask := request.confirm(question_for(members), text, command=line, button="Cancel flow"):
        return ask
    message = f"Cancelled {counted(await job.cancel_flow(), 'job')} of the flow."
    return request.done(message, to=queue.job_url(job), command=line)


async def discard(request: PageRequest) -> Response:
    return await change_jobs(request, "discard", [request.path["id"]])


async def change_jobs(request: PageRequest, verb: str, ids: Sequence[str]) -> Response:
    """Change the jobs in turn, if all exist. `?state=` names the list to go back to."""
    if len(ids) > IDS_MAX:
        raise Problem(400, f"There are more than {IDS_MAX} ids.", hint="Select jobs with `where`.")
    queue = NamedQueue(request)
    found = [await queue.job(each) for each in dict.fromkeys(ids)]
    jobs = list({job.position: job for job in found}.values())
    line, seen = queue.job_line(verb, *jobs), "_".join(map(fingerprint, jobs))
    what = f"the job {jobs[0].id}" if len(jobs) == 1 else counted(len(jobs), "job")
    # `seen` is from the question, or from the page whose button this is.
    if request.text("seen", seen) != seen:
        raise Problem(
            409,
            f"{'The job has' if len(jobs) == 1 else 'Some of the jobs have'} changed meanwhile.",
            hint="Nothing was done. Reload the page.",
        )
    if verb == "discard":
        await queue.require("DELETE")
        question, text = f"Discard {what}?", _loss_of(jobs)
        if ask := request.confirm(question, text, command=line, button="Discard", seen=seen):
            return ask
    for number, job in enumerate(jobs):
        before = f" {_DID[verb]} {counted(number, 'job')} before it." if number else ""
        try:
            changed = job.state != "gone" and await _change(job, verb) is not False
        except JobStateError as error:
            raise Problem(409, f"{error.message}.{before}", hint=error.hint) from None
        if not changed:
            raise Problem(409, f"The job {job.id} has ended already.{before}")
    state = request.text("state")
    if state in TONES or verb == "discard" or len(jobs) > 1:
        to = queue.url(state=state if state in TONES else None, where=request.texts("shown"))
    else:
        to = queue.job_url(jobs[0])
    return request.done(f"{_DID[verb]} {what}.", to=to, command=line)


async def _change(job: StoredJob, verb: str) -> object:
    return await (job.reschedule(0) if verb == "reschedule" else getattr(job, verb)())


def _loss_of(jobs: Sequence[StoredJob]) -> str:
    """What a discard does, also to other jobs."""
    text = f"It is {jobs[0].state}. {_LOST}" if len(jobs) == 1 else _LOST
    if any(job.parent and job.state != "done" for job in jobs):
        text += " A parent that still waits for a discarded job takes it for failed."
    return text
