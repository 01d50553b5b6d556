"""Data in the formats of servers that cannot be installed for the tests, built from their descriptions."""

from starling.protocol.checksum import crc64
from starling.protocol.rdb.packed import write_listpack
from tests.support.server_process import REDIS_7_0


def string(data):
    assert len(data) < 64
    return bytes((len(data),)) + data


def listpack(*items):
    return string(write_listpack(items))


def payload(version, body, *, checksum=True):
    data = body + version.to_bytes(2, "little")
    return data + (crc64(data) if checksum else 0).to_bytes(8, "little")


END = b"\xff" + bytes(8)
FIELDS = {b"id": b"5", b"name": b"ann"}
NAMES, VALUES, PACKED_VALUES = b"\x02\x02id\x04name", b"\xc0\x05\x03ann", listpack(b"7", b"5", b"ann")
TEMPLATE = b"\xf2\x07" + NAMES
REFERRING = [b"\x1e" + PACKED_VALUES, b"\x20\x07" + VALUES]
SELF_CONTAINED = [
    kind + names + values
    for kind, values in ((b"\x1d", PACKED_VALUES), (b"\x1f", VALUES))
    for names in (b"\x00" + listpack(*FIELDS), b"\x01" + NAMES)
]


def keyed(key, value):
    return value[:1] + string(key) + value[1:]


class NewerRedis:
    """Redis 7.0, whose output to replicas translate() turns into that of a later RDB version.

    The strings `saved` and `streamed` become template hashes of the same size, so the offsets stay right.
    """

    def __init__(self, launch, version):
        options = "--rdbchecksum no --rdbcompression no --repl-diskless-sync-delay 0"
        self.server = launch(REDIS_7_0, *options.split(), config="")
        saved = TEMPLATE + keyed(b"saved", REFERRING[0])
        filler = b"x" * (len(saved) - len(keyed(b"saved", b"\0\0")))
        self.server.ok("SET", "saved", filler)
        self._streamed = payload(10, b"\0" + string(b"y" * (len(SELF_CONTAINED[0]) - 2)))
        self._changes = {
            b"REDIS0010": b"REDIS%04d" % version,
            keyed(b"saved", b"\0" + string(filler)): saved,
            self._streamed: payload(version, SELF_CONTAINED[0], checksum=False),
        }

    def himport(self):
        self.server.ok("RESTORE", "streamed", 0, self._streamed, "REPLACE")

    def translate(self, data):
        for old, new in self._changes.items():
            data = data.replace(old, new)
        return data
