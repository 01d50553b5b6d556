"""An RQ producer. The worker needs only jobs.py."""

import jobs
from snippet import queue

jobs.produce(lambda number: queue.enqueue(jobs.work, number), lambda job: job.latest_result(1).return_value)
