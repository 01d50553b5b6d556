"""What the random requests for RedisBloom's types share, and their RDB payloads."""

from random import Random

from starling.protocol.rdb import codes
from starling.protocol.rdb.module_data import module_id, read_fields, read_id, write_fields
from starling.protocol.rdb.source import Source
from starling.protocol.rdb.writer import Writer

_BAD_NUMBERS = "0 -1 x 1.5 '' +1 1 inf nan 9223372036854775808"


def module_payload(name, version, fields):
    writer = Writer(True, 10)
    writer.byte(codes.MODULE_2)
    writer.length(module_id(name, version))
    for _ in write_fields(writer, fields):
        pass
    return writer.payload(10)


def saved_fields(payload):
    """Leaves out the pointers and the padding in a top-k heap."""
    if not payload or payload[0] != codes.MODULE_2:
        return None
    source = Source(payload, 1, len(payload))
    name, fields = read_id(source), [*read_fields(source)]
    if name[0] == "TopK-TYPE":
        cells = memoryview(fields[5]).cast("I")
        fields[5] = [cells[first::6].tolist() for first in (0, 1, 4)]
    return name, fields


class FamilyRequests(Random):
    """A subclass has `weights` by command, its `keys`, a `text_key`, and `arguments(name)`."""

    def one_of(self, values):
        return self.choice(values.split()).strip("'").encode()

    def number(self, values):
        return self.one_of(_BAD_NUMBERS if self.random() < 0.08 else values)

    def items(self, most):
        numbers = (self.randrange(300) for _ in range(self.randint(1, most)))
        return [Random(number).randbytes(number % 23) for number in numbers]

    def request(self):
        if self.random() < 0.03:
            return [b"DEL", self.choice(self.keys)]
        return self.command(self.text_key if self.random() < 0.03 else self.choice(self.keys))

    def command(self, key):
        (name,) = self.choices([*self.weights], [*self.weights.values()])
        argv = [name.encode(), key, *self.arguments(name.partition(".")[2])]
        if self.random() < 0.04:
            return argv[: self.randrange(1, len(argv))] if self.random() < 0.6 else [*argv, b"more"]
        return argv
