"""Exercises Celery's tasks, chains, chords, retries, countdowns and revocation. The server's port is the
first argument, or `snippet` to take the app from the module of that name.
"""

import os
import subprocess
import sys
from pathlib import Path

from celery import Celery, chain, chord
from celery.exceptions import TaskRevokedError

port = os.environ.setdefault("STARLING_APP_PORT", sys.argv[1])
if port == "snippet":
    from snippet import app

    app.main = "celery_tasks"
else:
    url = f"redis://127.0.0.1:{port}/0"
    app = Celery("celery_tasks", broker=url, backend=url, broker_connection_retry_on_startup=True)
WORKER = ("worker", "--pool", "threads", "--concurrency", "2", "--loglevel", "error")


@app.task
def add(x: int, y: int) -> int:
    return x + y


@app.task
def total(values: list[int]) -> int:
    return sum(values)


@app.task(bind=True, max_retries=3)
def third_time(self) -> int:
    if self.request.retries < 2:
        raise self.retry(countdown=0.1)
    return self.request.retries


def main() -> None:
    command = [sys.executable, "-m", "celery", "-A", "celery_tasks", *WORKER]
    worker = subprocess.Popen(command, cwd=Path(__file__).parent)
    try:
        assert add.delay(2, 3).get(timeout=60) == 5
        assert chain(add.s(1, 2), add.s(4))().get(timeout=60) == 7
        assert chord([add.s(number, number) for number in range(5)], total.s())().get(timeout=60) == 20
        assert third_time.delay().get(timeout=60) == 2
        assert add.apply_async((1, 1), countdown=0.2).get(timeout=60) == 2
        revoked = add.apply_async((1, 1), countdown=2)
        revoked.revoke()
        try:
            revoked.get(timeout=60)
        except TaskRevokedError:
            pass
        else:
            raise AssertionError("the task was not revoked")
    finally:
        worker.terminate()
        worker.wait()


if __name__ == "__main__":
    main()
