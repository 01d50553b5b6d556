"""What the tests of time series share."""

from starling.cluster.session.session import Kind
from starling.protocol.resp.types import OK
from tests.support.local import Local


def add(local, key, samples):
    local.call("TS.MADD", *(each for time, value in samples for each in (key, time, repr(value))))


def samples(local, key, *args, command="TS.RANGE", start="-", end="+"):
    return [(time, *map(float, values)) for time, *values in local.call(command, key, start, end, *args)]


def link(local, source="{t}raw", destination="{t}sums", aggregator="sum", duration=10):
    for key in (source, destination):
        local.call("TS.CREATE", key, "DUPLICATE_POLICY", "LAST")
    assert local.call("TS.CREATERULE", source, destination, "AGGREGATION", aggregator, duration) == OK


def info(local, key):
    flat = local.call("TS.INFO", key)
    return {name.decode(): value for name, value in zip(flat[::2], flat[1::2], strict=True)}


def replayed(commands):
    replica = Local()
    replica.session.kind = Kind.PRIMARY
    for argv in commands:
        if argv[0] not in (b"MULTI", b"EXEC"):
            assert b"-ERR" not in replica.raw(*argv), argv
    return replica
