"""The application of the soak's worker, which writes a journal of its runs."""

from logd_client import App, Job, Retry

from tests.acceptance.flow_app import child, note, parent, tick

app = App()
mails, reports = app.queue("mails"), app.queue("reports", keep_done=0)
mails.task(child)
reports.task(parent)
reports.task(tick)


@mails.task(attempts=2)
def mail(number: int, *, job: Job):
    if number % 13 == 0 and not job.failures:
        raise Retry(after=0.1)
    note("mail", number)
