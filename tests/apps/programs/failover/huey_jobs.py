"""A huey queue."""

import jobs
from snippet import huey

work = huey.task()(jobs.work)

if __name__ == "__main__":
    jobs.produce(work, lambda result: result.get(blocking=True))
