"""A Celery application that knows only its broker's address. As a program it sends tasks.

It runs in Celery's own environment, and imports nothing of logd.
"""

import os
import sys
from pathlib import Path

from celery import Celery

app = Celery("celery_mail", broker=os.environ["BROKER"])
app.conf.update(broker_transport_options={"confirm_publish": True}, task_acks_late=True)


@app.task(bind=True, name="mail")
def mail(self, number):
    # A retry is published by the exchange and key of its delivery, which a shovel changes.
    if number % 10 == 0 and not self.request.retries:
        raise self.retry(countdown=1)
    Path("done", str(number)).touch()


if __name__ == "__main__":
    for each in range(*map(int, sys.argv[1:])):
        mail.delay(each)
