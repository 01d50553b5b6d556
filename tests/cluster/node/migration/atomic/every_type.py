"""Keys of every type for a slot migration to move."""

from tests.cluster.node.migration.moving import TAG

FAR_MS = 4_000_000_000_000


def every_type():
    members = [f"m{number}" for number in range(150)]
    pairs = [arg for number, member in enumerate(members) for arg in (number / 3, member)]
    stream = f"{TAG}stream"
    return [
        ["SET", f"{TAG}string", "x" * 5000],
        ["SET", f"{TAG}expiring", "12", "PXAT", FAR_MS],
        ["APPEND", f"{TAG}raw", "a"],
        ["PFADD", f"{TAG}sketch", *members],
        ["RPUSH", f"{TAG}list", *members],
        ["PEXPIREAT", f"{TAG}list", FAR_MS],
        ["SADD", f"{TAG}set", *members],
        ["ZADD", f"{TAG}zset", "-inf", "low", *pairs],
        ["HSET", f"{TAG}hash", *pairs[::-1]],
        ["HPEXPIREAT", f"{TAG}hash", FAR_MS, "FIELDS", 1, "m1"],
        ["XGROUP", "CREATE", f"{TAG}empty", "g", "$", "MKSTREAM"],
        ["XADD", stream, "IDMP", "producer", "once", "*", "f", "v"],
        *(["XADD", stream, f"{FAR_MS}-{number}", "f", number] for number in range(150)),
        ["XGROUP", "CREATE", stream, "g", "0"],
        ["XREADGROUP", "GROUP", "g", "alice", "COUNT", 90, "STREAMS", stream, ">"],
        ["XREADGROUP", "GROUP", "g", "bob", "COUNT", 30, "STREAMS", stream, ">"],
        ["XDEL", stream, f"{FAR_MS}-5"],
    ]
