"""An arq queue."""

import asyncio

import jobs
import snippet
from arq import create_pool


async def work(_context, number):
    return jobs.work(number)


class Worker:
    functions = [work]
    redis_settings = snippet.redis_settings


if __name__ == "__main__":
    run = asyncio.Runner().run
    pool = run(create_pool(Worker.redis_settings))
    jobs.produce(lambda number: run(pool.enqueue_job("work", number)), lambda job: run(job.result()))
