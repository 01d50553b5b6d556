"""The main loop of each Python program here, and a stand-in for an embedding model."""

import itertools
import random
import select
import sys

import redis


def embed(text, **_):
    """Texts with the same words get the same vector, and others an unrelated one."""
    rng = random.Random(" ".join(sorted(text.lower().split())))
    return [rng.uniform(-1, 1) for _ in range(384)]


def is_from_failover(error):
    """redisvl wraps the errors of redis-py."""
    return error is not None and (
        isinstance(error, redis.ConnectionError)
        or type(error) is redis.exceptions.ClusterDownError  # Its subclass MASTERDOWN is a failed query.
        or any(text in str(error) for text in ("NOREPLICAS", "It may have been applied"))
        or is_from_failover(error.__cause__ or error.__context__)
    )


def run(*steps):
    """Calls each step with the round's number, which it then prints, until the standard input is closed."""
    for number in itertools.count():
        for step in steps:
            while not succeeds(step, number):
                if select.select([sys.stdin], [], [], 0.05)[0]:
                    return
        print(number, flush=True)
        if select.select([sys.stdin], [], [], 0.05)[0]:
            return


def succeeds(step, number):
    try:
        step(number)
    except Exception as error:
        if not is_from_failover(error):
            raise
        print(f"Repeating {step.__name__} after {error!r}", file=sys.stderr)
        return False
    return True
