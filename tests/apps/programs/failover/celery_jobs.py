"""Celery, with Redis as its broker and result backend."""

import jobs
from snippet import app

work = app.task(jobs.work)

if __name__ == "__main__":
    jobs.produce(work.delay, lambda result: result.get())
