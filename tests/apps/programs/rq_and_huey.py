"""Exercises the task queues RQ (with its scheduler) and huey. The port is the first argument."""

import operator
import os
import signal
import subprocess
import sys
import time
from datetime import timedelta

import redis
from huey import RedisHuey
from rq import Queue, Retry

port = sys.argv[1]
WORKER = ("worker", "--quiet", "--with-scheduler", "--url", f"redis://127.0.0.1:{port}")


def run_by_rq() -> None:
    """Runs RQ jobs. The last two need the scheduler: one is delayed, and one fails and is retried."""
    client = redis.Redis(port=int(port))
    queue = Queue(connection=client)
    first = queue.enqueue(operator.add, 2, 3)
    jobs = [
        first,
        queue.enqueue(operator.mul, 3, 4, depends_on=first),
        queue.enqueue_in(timedelta(seconds=1), operator.add, 1, 1),
    ]
    failing = queue.enqueue(operator.truediv, 1, 0, retry=Retry(max=1, interval=1))
    worker = subprocess.Popen([sys.executable, "-m", "rq.cli", *WORKER], start_new_session=True)
    try:
        assert [job.latest_result(timeout=60).return_value for job in jobs] == [5, 12, 2]
        while failing.get_status() != "failed":
            time.sleep(0.05)
        failing.refresh()
        assert failing.retries_left == 0
    finally:
        # After SIGTERM, the worker may wait a minute for a Pub/Sub message.
        os.killpg(worker.pid, signal.SIGKILL)
        worker.wait()


def run_by_huey() -> None:
    """Enqueues one huey task, runs it in this process as huey's consumer would, and checks its result."""
    tasks = RedisHuey("tasks", port=int(port))
    result = tasks.task()(operator.mul)(3, 4)
    tasks.execute(tasks.dequeue())
    assert result.get() == 12


run_by_rq()
run_by_huey()
