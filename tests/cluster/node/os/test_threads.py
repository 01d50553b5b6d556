"""Tests the reuse of background threads."""

import threading
from queue import SimpleQueue

from starling.cluster.node.os import threads
from tests.support.waiting import until


def thread_of_a_job(pool):
    found = SimpleQueue()
    pool.run(lambda: found.put(threading.current_thread()))
    return found.get(timeout=30)


def test_a_thread_is_reused_and_ends_when_it_stays_idle(monkeypatch):
    monkeypatch.setattr(threads, "IDLE_S", 60)
    pool = threads.Threads()
    first = thread_of_a_job(pool)
    until("an idle thread", lambda: pool._idle)
    assert thread_of_a_job(pool) is first
    until("an idle thread", lambda: pool._idle)
    pool.run(lambda: monkeypatch.setattr(threads, "IDLE_S", 0))
    until("the thread to end", lambda: not first.is_alive())
    assert thread_of_a_job(pool) is not first


def test_a_hung_job_delays_no_other():
    pool, released = threads.Threads(), threading.Event()
    pool.run(released.wait)
    try:
        assert thread_of_a_job(pool) is not threading.current_thread()
    finally:
        released.set()
