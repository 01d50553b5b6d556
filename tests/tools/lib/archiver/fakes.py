"""A recorder on virtual time, with scripted shards and a storage in memory."""

import io
from collections import Counter, deque
from concurrent.futures import Future
from copy import deepcopy
from hashlib import sha256
from itertools import count
from math import inf

from starling.protocol.archiving import NodeState
from starling.protocol.resp.primitives import encode_command
from starling.tools.lib.archiver.opening import Cluster, open_archive
from starling.tools.lib.archiver.outside import Copy, Feed, Now, View
from starling.tools.lib.archiver.recorder import Recorder
from starling.tools.lib.archives.catalog import Catalog
from starling.tools.lib.archives.objects import Objects, read_identity
from starling.tools.lib.archives.points import choose_shares
from starling.tools.lib.bulk.reading.snapshot import Position
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.slots import even_shares, from_ranges
from starling.tools.lib.nodes.topology import Member
from starling.tools.lib.storage.locations import Entry

START_MS = 1_800_000_000_000
_TICKS = 8


def in_turn(work, items):
    return [*map(work, items)]


def seconds(catalog):
    """Returns the whole seconds that can be restored. The points of one instant are a millisecond apart."""
    spans = [each for each in catalog.spans() if not each.obstacle]
    ranges = (range(each.first.time_ms // 1000, each.last.time_ms // 1000 + 1) for each in spans)
    return sorted({1000 * second for each in ranges for second in each})


class Memory(dict):
    def __init__(self):
        super().__init__()
        self.requests, self.is_full = Counter(), False

    def __str__(self):
        return "memory"

    def create(self, name, content):
        self.requests["create"] += 1
        data = content.read()
        if self.is_full and name not in self:
            raise OSError("the disk is full")
        if self.setdefault(name, data) != data:
            raise FileExistsError(name)

    def read(self, name, limit=None):
        self.requests["read"] += 1
        if name not in self:
            raise FileNotFoundError(name)
        yield self[name][:limit]

    def delete(self, name):
        self.pop(name, None)

    def entries(self, folder, after="", limit=None):
        start = f"{folder}/"
        names = sorted(each for each in self if each.startswith(start) and each > start + after)[:limit]
        self.requests["list"] += len(names) // 1000 + 1
        return {each[len(start) :]: Entry(len(self[each]), str(hash(self[each]))) for each in names}

    def flip(self, name):
        self[name] = self[name][:-40] + bytes([self[name][-40] ^ 1]) + self[name][-39:]

    def named(self, folder):
        return sorted(each for each in self if each.startswith(folder))


class Spool(io.BytesIO):
    size = 0

    def append(self, data):
        position = self.tell()
        self.seek(0, io.SEEK_END)
        self.write(data)
        self.seek(position)

    take = io.BytesIO.read


class Node:
    """A primary. Its snapshot is its stream so far."""

    def __init__(self, name, slots):
        self.state = NodeState(True, name, 0, node_id=name, slots=[[*slots]], config_epoch=ord(name))
        self.address, self.stream, self.feeds = (name, 1), bytearray(), []
        self.answers, self.skew_ms, self.flags = True, 0, frozenset({"master"})
        self.now, self.early_ms = Now(), 0
        self.delay_ms, self.is_streaming, self.after_reading = 0, True, lambda: None

    def write(self, *argv):
        self.stream += (data := encode_command(argv))
        self.state.offset = len(self.stream)
        for each in self.feeds if self.is_streaming else ():
            each.chunks.append((data, self.now.monotonic_ms - self.early_ms))


class World:
    """The recorder's `Outside`. A request ends within a tick, but an upload takes `upload_ms`."""

    def __init__(self, shards=1, interval_ms=1000):
        self.nodes = [Node(chr(ord("a") + at), slots) for at, slots in enumerate(even_shares(shards))]
        self.storage, self.now, self.time_ms, self.interval_ms = Memory(), Now(), START_MS, interval_ms
        self.skew_ms = self.upload_ms = 0
        self.lag_ms, self.log, self.shared = None, [], b""
        self._tokens, self._slow = count(), deque()

    def start(self, keep_ms=None, new_id="id"):
        cluster = Cluster([], [each.state.node_id for each in self.nodes])
        opened = open_archive(self.storage, in_turn, cluster, keep_ms, new_id, self.say)
        self._set_clocks()
        self.recorder = Recorder(self, self.now, Spool(), opened, self._view(), "", self.interval_ms)
        return self

    def _set_clocks(self):
        self.now.monotonic_ms, self.now.wall_ms = self.time_ms - START_MS, self.time_ms + self.skew_ms

    def run(self, seconds, writes=True, step_ms=0):
        """Each node that answers writes the true time before each step, by default an interval."""
        step_ms = step_ms or self.interval_ms
        for _ in range(int(seconds * 1000) // step_ms):
            self.time_ms += step_ms
            self._set_clocks()
            for each in self.nodes if writes else ():
                if each.answers:
                    each.write(b"SET", b"time", b"%d" % self.time_ms)
            for due in [each for each in self._slow if each[0] <= self.time_ms]:
                self._slow.remove(due)
                _resolve(*due[1:])
            for _ in range(_TICKS):
                self.recorder.tick()

    def catalog(self):
        return Catalog(Objects(self.storage, read_identity(self.storage), in_turn))

    def restored(self, time_ms=None, catalog=None):
        """Returns the data of each shard of a point, which begins with that of its snapshot."""
        catalog = catalog or self.catalog()
        point = catalog.point_at(time_ms)
        shards = [each.shard for each in choose_shares(point.shards)]
        data = {
            each.stream: bytearray().join(catalog.objects.snapshot_chunks(each.snapshot)) for each in shards
        }
        starts = {each.stream: each.snapshot.offset for each in shards}
        for _, whole in catalog.read(min(each.snapshot.first for each in shards), point.number):
            for stream, offset, piece, *_ in whole.pieces(point.serial):
                if stream in data and offset + len(piece) > starts[stream]:
                    assert offset <= len(data[stream])
                    data[stream][offset:] = piece
        return {each.state.node_id: bytes(data[each.stream][: each.state.offset]) for each in shards}

    def assert_right(self):
        catalog = self.catalog()
        assert [self.last_write_ms(each + 500, catalog) for each in seconds(catalog)] == seconds(catalog)

    def last_write_ms(self, time_ms=None, catalog=None):
        """Returns the time of the newest write that a restore has, and checks that it has all before that."""
        restored = self.restored(time_ms, catalog)
        assert all(each.stream.startswith(restored.get(each.state.node_id, b"")) for each in self.nodes)
        return max(int(each.split()[-1]) for each in restored.values())

    # Outside

    def _node(self, address):
        node = next(each for each in self.nodes if each.address == address)
        if not node.answers:
            raise AdminError("it is down")
        return node

    def _view(self):
        members = {
            each.state.node_id: Member(
                *(each.state.node_id, each.address, 2, each.flags, None, each.state.config_epoch),
                from_ranges(each.state.slots),
            )
            for each in self.nodes
        }
        return View([each.address for each in self.nodes], members, self.shared)

    def read_node(self, address, lag_ms):
        def read():
            node, self.lag_ms = self._node(address), lag_ms
            node.state.clock_ms = self.time_ms + node.skew_ms
            state = deepcopy(node.state)
            node.after_reading()
            return state

        delay_ms = next((each.delay_ms for each in self.nodes if each.address == address), inf)
        return self._later(delay_ms, read)

    def read_cluster(self, _shared_version):
        return _resolve(Future(), self._view)

    def open_stream(self, address, after, _archive):
        node, feed = self._node(address), Feed()
        offset = len(node.stream) if after is None else after.offset
        feed.start.set_result(Position(node.state.replication_id, offset))
        feed.chunks.append((bytes(node.stream[offset:]), self.now.monotonic_ms))
        node.feeds, node.now = [feed], self.now
        return feed

    def copy_shard(self, address, after, _is_wanted):
        data = bytes(self._node(address).stream)
        copy = Copy(io.BytesIO(data), Position(after.id, len(data)), len(data), sha256(data).hexdigest())
        return _resolve(Future(), lambda: copy)

    def use_storage(self, objects, job):
        is_slow = self.upload_ms and job.func is Objects.create
        return self._later(self.upload_ms if is_slow else 0, lambda: job(objects))

    def _later(self, delay_ms, work):
        if not delay_ms:
            return _resolve(Future(), work)
        self._slow.append((self.time_ms + delay_ms, Future(), work))
        return self._slow[-1][1]

    def token(self):
        return f"t{next(self._tokens)}"

    def say(self, text):
        self.log.append(text)

    def logged(self, text):
        return any(text in each for each in self.log)


def _resolve(result, work):
    try:
        result.set_result(work())
    except (AdminError, OSError) as error:
        result.set_exception(error)
    return result
