"""Helpers that make something happen while a tool runs."""

from contextlib import contextmanager
from itertools import count
from threading import Event, RLock, Thread


@contextmanager
def repeating(action, pause_s=0.0):
    """Calls `action` once, and then over and over in a thread until the block ends."""
    done = Event()

    def repeat():
        while not done.wait(pause_s):
            action()

    action()
    thread = Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def before(monkeypatch, owner, name, action, call=0):
    """Runs `action` before one call of a method, numbered from 0. Other threads' calls wait meanwhile."""
    original, lock, calls = getattr(owner, name), RLock(), count()

    def hooked(*args, **kwargs):
        with lock:
            if next(calls) == call:
                action()
        return original(*args, **kwargs)

    monkeypatch.setattr(owner, name, hooked)
