"""REPLCONF archive-hold, with which `starling undo` gets its write in between those of other clients."""

from tests.cluster.node.single import SingleNode

HOLD = b"REPLCONF archive-hold 1000\r\n"


def test_the_holder_writes_first():
    single = SingleNode()
    holder, other = single.connect(), single.connect()
    assert holder.send(HOLD, 10) == b"+OK\r\n"
    assert other.send(b"APPEND k b\r\n", 100) == b""
    assert holder.send(b"EXISTS k\r\n", 100) == b":0\r\n"
    assert holder.send(b"APPEND k a\r\n", 10) == b":1\r\n"
    assert other.take(10) == b":2\r\n"


def test_a_hold_ends_on_request_and_by_itself():
    single = SingleNode()
    holder, other = single.connect(), single.connect()
    for count, (ending, wait_ms) in enumerate(((b"REPLCONF archive-hold 0\r\n", 10), (b"PING\r\n", 1100)), 1):
        holder.send(HOLD, 10)
        assert other.send(b"INCR k\r\n", 10) == b""
        holder.send(ending, 0)
        assert other.take(wait_ms) == b":%d\r\n" % count


def test_the_pause_of_an_operator_stays():
    single = SingleNode()
    holder, operator = single.connect(), single.connect()
    operator.send(b"CLIENT PAUSE 5000 WRITE\r\n", 10)
    assert holder.send(HOLD + b"INCR k\r\n", 2000) == b"+OK\r\n"
    assert holder.take(3500) == b":1\r\n"


def test_long_holds_and_users_without_eval_are_refused():
    single = SingleNode()
    client = single.connect()
    for duration in (b"2001", b"-1", b"x"):
        assert client.send(b"REPLCONF archive-hold %b\r\n" % duration, 10).startswith(b"-ERR")
    assert b"*1\r\n-ERR" in client.send(b"MULTI\r\n" + HOLD + b"EXEC\r\n", 10)
    client.send(b"ACL SETUSER archiver on nopass +replconf\r\nAUTH archiver x\r\n", 100)
    assert client.send(HOLD, 10).startswith(b"-NOPERM")
    assert single.connect().send(b"INCR k\r\n", 10) == b":1\r\n"
