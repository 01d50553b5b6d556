"""Dramatiq, with Redis as its broker and result backend."""

import dramatiq
import jobs
from dramatiq.results import Results
from dramatiq.results.backends import RedisBackend
from snippet import broker

broker.add_middleware(Results(backend=RedisBackend(url=jobs.URL)))
work = dramatiq.actor(jobs.work, store_results=True)

if __name__ == "__main__":
    jobs.produce(work.send, lambda message: message.get_result(block=True))
