"""Tests of what clients see while their slots move atomically."""

from starling.cluster.engine import lost_slots
from starling.cluster.node.migration.atomic import visibility
from starling.cluster.node.migration.atomic.writer import ImportWriter
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.migration.moving import OTHER_SLOT, TAG, Moving

KEY = f"{TAG}0"


def moved(moving):
    return f"MOVED 0 {moving.target.host}:{PORT}".encode()


def test_the_hand_over_holds_only_requests_that_may_touch_the_slots(moving):
    moving.fill(3)
    held = [["GET", KEY], ["MSET", KEY, 1, f"{TAG}new", 2], ["EVAL", "return 1", 0], ["FLUSHALL"]]
    clients = [moving.client(moving.source) for _ in held]
    other = moving.client(moving.source)
    moving.hold()
    for client, command in zip(clients, held, strict=True):
        client.send_all(command)
    undeclared = ["EVAL", f"return redis.call('SET', '{KEY}', 'lost')", 1, OTHER_SLOT]
    written, size, refused = other.pipeline(["SET", OTHER_SLOT, 1], ["DBSIZE"], undeclared)
    assert (written, size) == (b"OK", 4)
    assert refused.startswith(b"ABORTED Script attempted to access a non local key")
    assert [client.replies for client in clients] == [[]] * len(held)
    moving.target.world.resume()
    moving.complete()
    assert [client.replies for client in clients] == [[moved(moving)], [moved(moving)], [1], [b"OK"]]
    assert moving.target.call("GET", KEY) == b"v" * 10


def test_held_requests_are_served_when_the_target_is_not_ready_in_time():
    moving = Moving(cluster_slot_migration_write_pause_timeout="200")
    client = moving.client(moving.source)
    moving.hold()
    assert client.pipeline(["SET", KEY, "kept"]) == [b"OK"]
    moving.target.world.resume()
    assert "not ready in time" in moving.fail()
    assert moving.source.call("GET", KEY) == b"kept"


def test_held_requests_get_an_error_while_the_target_of_a_committed_move_is_down():
    moving = Moving(cluster_require_full_coverage="no")
    client = moving.client(moving.source)
    moving.start()
    moving.until(
        lambda: any(task.state == "committed" for task in moving.source.node.cluster.migrations.tasks())
    )
    moving.target.crash()
    assert client.pipeline(["GET", KEY])[0].startswith(b"CLUSTERDOWN A slot migration")
    assert client.pipeline(["SET", OTHER_SLOT, 1]) == [b"OK"]
    assert moving.source.call("CLUSTER", "MIGRATION", "CANCEL", "ALL") == 0


def test_blocked_clients_and_shard_subscribers_are_sent_to_the_new_owner():
    """Redis left a client blocked on a stream that had moved (redis/redis#13311)."""
    moving = Moving(replicas=1)
    popping, reading, staying = (moving.client(moving.source) for _ in range(3))
    reading.pipeline(["XGROUP", "CREATE", f"{TAG}s", "g", "$", "MKSTREAM"])
    reading.send("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", f"{TAG}s", ">")
    popping.send("BLPOP", f"{TAG}list", 0)
    staying.send("BLPOP", OTHER_SLOT, 0)
    subscribers = [moving.client(host) for host in (moving.source, moving.source_replica)]
    for subscriber in subscribers:
        subscriber.pipeline(["SSUBSCRIBE", TAG])
    moving.move()
    moving.run(10)
    assert (popping.replies, reading.replies[1:], staying.replies) == ([moved(moving)], [moved(moving)], [])
    for subscriber in subscribers:
        assert subscriber.replies[1:] == [[b"sunsubscribe", TAG.encode(), 0]]


def test_tracked_keys_are_invalidated_and_watched_keys_fail_the_transaction():
    moving = Moving(replicas=1)
    moving.fill(1)
    tracking, on_replica = moving.client(moving.source), moving.client(moving.source_replica)
    for client in (tracking, on_replica):
        client.pipeline(["HELLO", 3], ["READONLY"], ["CLIENT", "TRACKING", "ON"])
        client.pipeline(["MGET", KEY, f"{TAG}missing"], ["GET", OTHER_SLOT])
    broadcast, watching = moving.client(moving.source), moving.client(moving.source)
    broadcast.pipeline(["HELLO", 3], ["CLIENT", "TRACKING", "ON", "BCAST"])
    watching.pipeline(["WATCH", KEY])
    moving.move()
    for client in (tracking, on_replica):
        assert client.replies[5:] == [[b"invalidate", [key.encode()]] for key in (KEY, f"{TAG}missing")]
    [(kind, keys)] = broadcast.replies[2:]
    assert kind == b"invalidate"
    assert KEY.encode() in keys
    assert watching.pipeline(["MULTI"], ["SET", OTHER_SLOT, 1], ["EXEC"])[2] is None


def test_too_many_tracked_keys_are_invalidated_all_at_once(monkeypatch):
    for module in (lost_slots, visibility):
        monkeypatch.setattr(module, "INVALIDATED_KEYS_MAX", 1)
    moving = Moving()
    client = moving.client(moving.source)
    client.pipeline(["HELLO", 3], ["CLIENT", "TRACKING", "ON"], ["MGET", KEY, f"{TAG}1"])
    moving.move()
    assert client.replies[3:] == [[b"invalidate", None]]


def test_the_hand_over_holds_a_subscribed_clients_flush_too(moving):
    moving.fill(3)
    client = moving.client(moving.source)
    client.pipeline(["HELLO", 3], ["SUBSCRIBE", "news"])
    moving.hold()
    client.send("FLUSHALL")
    assert moving.source.call("DBSIZE") == 3
    moving.target.world.resume()
    moving.complete()
    assert moving.target.call("DBSIZE") == 3


def test_keys_that_are_slow_to_apply_do_not_pile_up_before_the_replicas(monkeypatch):
    """Clients' writes would wait behind them for their acks."""
    moving, applied, apply = Moving(replicas=1), [], ImportWriter.apply
    world, replica = moving.target.world, moving.target_replica
    stopwatch_ns = world.stopwatch_ns
    monkeypatch.setattr(world, "stopwatch_ns", lambda: stopwatch_ns() + len(applied) * 200_000_000)

    def apply_slowly(writer, payload):
        replica.world.pause()
        applied.append(apply(writer, payload))

    moving.fill(20, 70_000)
    with monkeypatch.context() as patch:
        patch.setattr(ImportWriter, "apply", apply_slowly)
        moving.start()
        moving.until(lambda: moving.target.node.cluster.migrations.tasks()[0].queued_bytes > 1_000_000)
        moving.run(300)
        assert moving.stored(moving.target) == 3
    replica.world.resume()
    moving.complete()
