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


def is_disconnection(error):
    """redisvl wraps the errors of redis-py."""
    return error is not None and (
        isinstance(error, redis.ConnectionError) or is_disconnection(error.__cause__ or error.__context__)
    )


def run(*steps):
    """Calls each step with the round's number, which it then prints, until the standard input is closed."""
    for number in itertools.count():
        for step in steps:
            while not succeeds(step, number):
                pass
        print(number, flush=True)
        if select.select([sys.stdin], [], [], 0.05)[0]:
            return


def succeeds(step, number):
    try:
        step(number)
    except Exception as error:
        if not is_disconnection(error):
            raise
        return False
    return True
