"""Random requests for Bloom filters, and payloads in the formats of earlier RedisBloom releases."""

from random import Random

from starling.cluster.store.bloom.layout import new_layer
from starling.protocol.rdb import codes
from starling.protocol.rdb.module_data import module_id, write_fields
from starling.protocol.rdb.writer import Writer

KEYS = (b"{b}1", b"{b}2", b"{b}3")
TEXT_KEY = b"{b}text"
WEIGHTS = {
    "ADD": 12, "MADD": 10, "INSERT": 10, "EXISTS": 6, "MEXISTS": 5, "RESERVE": 6,
    "CARD": 2, "INFO": 4, "DEBUG": 2, "SCANDUMP": 3, "LOADCHUNK": 3,
}  # fmt: skip
_BAD_NUMBERS = "0 -1 x 1.5 '' +1 1 inf nan 9223372036854775808"
FILL = "BF.INSERT <key> CAPACITY 2 ITEMS <item> <item> <item>"


def payload(version, fields):
    writer = Writer(True, 10)
    writer.byte(codes.MODULE_2)
    writer.length(module_id(b"MBbloom--", version))
    for _ in write_fields(writer, fields):
        pass
    return writer.payload(10)


def early_payload(version, capacity, error_rate, flags):
    """Returns an empty filter. Flags exist since version 2. Before, only version 0 has exact sizes."""
    flags = flags if version >= 2 else int(not version)
    layer = new_layer(capacity, error_rate, flags)
    size = layer.size if version else (int(capacity * layer.item_bits) + 7) // 8
    bits = [0 if layer.exponent and version < 3 else layer.bits, layer.exponent] if version else []
    header = [0, 1, flags, 3][: (2, 2, 3, 3, 4)[version]]
    numbers = [layer.capacity, error_rate, layer.hashes, layer.item_bits, *bits]
    return payload(version, [*header, *numbers, bytes(size), 0])


class Requests(Random):
    def one_of(self, values):
        return self.choice(values.split()).strip("'").encode()

    def number(self, values):
        return self.one_of(_BAD_NUMBERS if self.random() < 0.08 else values)

    def rate(self):
        return b"%.3g" % self.uniform(1e-4, 0.9) if self.random() < 0.5 else self.number("0.01 .5 1e-9 1e-40")

    def capacity(self):
        return self.number("1 2 3 5 10 20 100 777")

    def items(self, most):
        numbers = (self.randrange(300) for _ in range(self.randint(1, most)))
        return [Random(number).randbytes(number % 23) for number in numbers]

    def options(self, most, *names):
        values = {
            b"CAPACITY": self.capacity,
            b"ERROR": self.rate,
            b"EXPANSION": lambda: self.number("1 2 3 7"),
        }
        args = []
        for name in self.sample(names, self.randint(0, most)):
            args.append(self.choice((name, name, name.lower(), name[:3])))
            args += [values[name]()] if name in values else []
        return args

    def request(self):
        key = TEXT_KEY if self.random() < 0.03 else self.choice(KEYS)
        share = self.random()
        if share < 0.09:
            return [b"DEL", self.choice(KEYS)]
        if share < 0.1:
            shape = (
                self.randrange(5),
                self.randint(2, 30),
                self.uniform(0.001, 0.3),
                self.choice((0, 1, 4, 5)),
            )
            return [b"RESTORE", self.choice(KEYS), b"0", early_payload(*shape), b"REPLACE"]
        (name,) = self.choices([*WEIGHTS], [*WEIGHTS.values()])
        argv = [b"BF." + name.encode(), key, *self._arguments(name)]
        if self.random() < 0.04:
            return argv[: self.randrange(1, len(argv))] if self.random() < 0.6 else [*argv, b"more"]
        return argv

    def _arguments(self, name):
        match name:
            case "ADD" | "EXISTS":
                return self.items(1)
            case "MADD" | "MEXISTS":
                return self.items(12)
            case "RESERVE":
                return [self.rate(), self.capacity(), *self.options(2, b"EXPANSION", b"NONSCALING", b"OTHER")]
            case "INSERT":
                names = b"CAPACITY", b"CAPACITY", b"ERROR", b"EXPANSION", b"NOCREATE", b"NONSCALING"
                return [*self.options(4, *names), self.one_of("ITEMS " * 20 + "items other"), *self.items(12)]
            case "INFO":
                return [self.one_of("CAPACITY size FILTERS ITEMS EXPANSION other")][: self.randrange(2)]
            case "SCANDUMP":
                return [self.number("0 1 1 2 9 17 145 5000")]
            case "LOADCHUNK":
                return [self.number("1 2 4 9 9 10 17 145 5000"), self.randbytes(self.randrange(9))]
        return []
