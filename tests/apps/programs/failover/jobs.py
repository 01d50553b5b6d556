"""What the programs in this folder share. Each is a worker's module and, when run, a producer.

They connect through the module `snippet`, which the test takes from docs/applications.md.
"""

import os
import sys
import time
from pathlib import Path

URL = os.environ["REDIS_URL"]


def work(number):
    time.sleep(0.02)
    with Path("finished").open("a") as file:
        file.write(f"{number}\n")
    return 2 * number


def produce(submit, result_of):
    """Reads lines of job numbers, and submits the jobs. Answers `result` with the last job's result."""
    last = None
    for line in sys.stdin:
        if line == "result\n":
            print(retried(result_of, last), flush=True)
            continue
        for number in line.split():
            last = retried(submit, int(number))
        print("submitted", flush=True)


def retried(function, argument):
    """Retries as an application would after a connection error. The test checks what the errors were."""
    while True:
        try:
            return function(argument)
        except Exception as error:
            print(f"retrying after {type(error).__name__}: {error}", file=sys.stderr, flush=True)
            time.sleep(0.1)
