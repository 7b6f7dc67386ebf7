"""One job on Celery, with the settings that its documentation gives for not losing tasks."""

import os
import time

from celery import Celery

WORKER = "celery -A on_celery worker --concurrency 1"

app = Celery("on_celery", broker=os.environ.get("REDIS_URL", "redis://redis"))
app.conf.task_acks_late = True
app.conf.task_reject_on_worker_lost = True
app.conf.broker_transport_options = {"visibility_timeout": 10}


@app.task
def slow_job(number):
    """Work for a second, and say so."""
    time.sleep(1)
    print(f"job {number} is done", flush=True)


def send(number):
    """Queue a job."""
    slow_job.delay(number)
