"""Runs the replay of an undo without processes. A local node turns requests into its stream."""

from contextlib import closing
from types import SimpleNamespace

import pytest

from starling.protocol.archiving import NodeState
from starling.protocol.resp.inline import split_args
from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.types import ErrorReply
from starling.tools.lib.archives.arrivals import Chunk
from starling.tools.lib.archives.points import ShardPoint
from starling.tools.lib.archives.writes import StreamParser
from starling.tools.undo import workspace
from starling.tools.undo.key_list import Action
from starling.tools.undo.naming import Naming
from starling.tools.undo.plan import Plan, Totals
from starling.tools.undo.replay import Dependents, Replay
from starling.tools.undo.store import KeyStore
from starling.tools.undo.values import Value, are_equal
from starling.tools.undo.workspace import Workspace
from tests.support.local import NOW_MS, Local

STATE = NodeState(is_primary=True, replication_id="", offset=0, slots=[[0, 16383]], database=0)
SHARD = ShardPoint("stream", "a:1", STATE, 0)
STEP_MS = 10_000


def run(local, requests):
    for each in filter(None, requests.split(";")):
        assert not isinstance(reply := local.call(*split_args(each.encode())), ErrorReply), (each, reply)


def live_values(local):
    found = {}
    for database in (0, 1):
        local.call("SELECT", database)
        for key in local.call("KEYS", "*"):
            found[database, key] = Value(local.call("DUMP", key), max(local.call("PEXPIRETIME", key), 0), 0)
    local.call("SELECT", 0)
    return found


def undo(*arguments, **naming):
    """Returns the values after an undo, and the reason of each conflict."""
    with closing(KeyStore()) as store:
        return replayed(store, *arguments, **naming)


def replayed(store, before, bad, later, dependents=Dependents.CONFLICT, **naming):
    local, parser, offset = Local(), StreamParser(SHARD), 0
    keys = Workspace(store, STATE)
    survey = SimpleNamespace(is_needed=lambda _: True, is_linked=lambda _: True, last_ms=NOW_MS + STEP_MS)
    start = SimpleNamespace(workspace=keys, databases={}, indexes=None)
    replay = Replay(naming := Naming(survey.last_ms, survey.last_ms, **naming), survey, start, dependents)
    for requests in (before, bad, *later.split("|")):
        run(local, requests)
        data = b"".join(map(encode_command, local.written))
        replay.apply(parser.parse(Chunk(local.now_ms, SHARD, offset, data)))
        offset += len(data)
        local.written.clear()
        local.now_ms += STEP_MS
    replay.join_partners()
    keys.save()
    values, plan = live_values(local), Plan(store, replay.together, naming, local.now_ms)
    for row in store.all():
        assert are_equal(store.read(row.actual), values.get((row.database, row.key)), local.now_ms), row
    values |= {(row.database, row.key): store.read(row.wanted) for unit in plan.units() for row in unit}
    conflicts = {
        key.decode(): why for action, _, key, why in plan.lines(Totals()) if action is Action.CONFLICT
    }
    return values, conflicts


def assert_values(values, requests):
    run(model := Local(), requests)
    expected = live_values(model)
    for name in values | expected:
        assert are_equal(values.get(name), expected.get(name), NOW_MS + 5 * STEP_MS), name


@pytest.fixture(params=[workspace._KEYS_MAX, 0], ids=["in memory", "on disk"], autouse=True)
def room(request, monkeypatch):
    monkeypatch.setattr(workspace, "_KEYS_MAX", request.param)
