"""Tests the AOF's queue without any file."""

import random
from pathlib import Path

import pytest

from starling.cluster.durability.aof_queue import ABANDON, CUT, IDLE, RELEASE, SYNC, WRITE, AofQueue, Mark
from starling.cluster.durability.aof_states import ALWAYS, OFF, TRANSITIONS, Event, Policy
from starling.cluster.server.aof_buffer import AofBuffer

PAGE = Path(__file__).parents[3] / "docs/internals/persistence.md"


def test_the_page_shows_the_transitions():
    header, _, *rows = PAGE.read_text().partition("\n| state |")[2].partition("\n\n")[0].splitlines()
    assert header.replace("|", " ").split() == [each.name for each in Event]
    assert [[cell.strip() for cell in row.split("|")[1:-1]] for row in rows] == [
        [state.name, *(after[each].name if each in after else "" for each in Event)]
        for state, after in TRANSITIONS.items()
    ]


class Disk:
    """Carries out jobs on two byte strings, of which `durable` would survive a power cut."""

    def __init__(self, seed):
        self.random, self.policy, self.now_ms = random.Random(seed), ALWAYS, 0
        self.buffer = AofBuffer(None, has_timestamps=False)
        self.queue = AofQueue(self.buffer, 0)
        self.appended = self.file = self.durable = b""
        self.queue.synced(Event.OPEN, Mark(0, 0, -1, 0))

    def append(self):
        self.buffer.extend(data := self.random.randbytes(3))
        self.appended += data

    def change_policy(self):
        self.policy = self.random.choice([*Policy])

    def tick(self):
        self.now_ms += 400
        self.queue.tick(self.policy, self.now_ms)

    def start_job(self):
        queue, mark = self.queue, Mark(self.buffer.appended_bytes, 0, -1, 0)
        job = queue.next_job(self.policy, True, self.random.random() < 0.1)
        if job is ABANDON:
            queue.restart(Event.GIVE_UP, "error")
            queue.begin(CUT, mark, False)
            self.file = self.durable = self.appended
            queue.succeeded()
        elif job is WRITE and self.random.random() < 0.2:
            queue.failed("error", self.policy, self.now_ms, in_fsync=False)
        elif job is WRITE:
            self.file += self.buffer.pending
            assert RELEASE not in queue.wrote(mark, self.policy) or self.policy is not ALWAYS
        elif job is not IDLE:
            queue.begin(job, queue.written if job is SYNC else mark, job is not SYNC)

    def end_job(self):
        queue = self.queue
        if queue.job is IDLE:
            return
        if self.random.random() < 0.2:
            queue.interrupted()
            queue.failed("error", self.policy, self.now_ms, in_fsync=True)
        else:
            self.file += queue.batch or b""
            self.durable = self.file[: queue.target.end_bytes]
            queue.succeeded()


@pytest.mark.parametrize("seed", range(10))
def test_the_marks_stay_in_order_and_true(seed):
    disk = Disk(seed)
    steps = [disk.append, disk.tick, disk.start_job, disk.end_job] * 3 + [disk.change_policy]
    for _ in range(1000):
        disk.random.choice(steps)()
        buffer = disk.buffer
        assert buffer.stored_bytes <= buffer.submitted_bytes <= buffer.appended_bytes
        assert disk.durable[: buffer.stored_bytes] == disk.appended[: buffer.stored_bytes]
        assert disk.file + (disk.queue.batch or b"") + buffer.pending == disk.appended
    assert buffer.stored_bytes > 100


def test_an_event_that_its_state_does_not_allow_is_an_error():
    queue = AofQueue(AofBuffer(None, has_timestamps=False), 0)
    with pytest.raises(KeyError):
        queue.restart(Event.GIVE_UP, "error")
    assert queue.state is OFF
