"""Random requests for Bloom filters, and payloads in the formats of earlier RedisBloom releases."""

from starling.cluster.store.bloom.layout import new_layer
from tests.support.redisbloom import FamilyRequests, module_payload

KEYS = (b"{b}1", b"{b}2", b"{b}3")
TEXT_KEY = b"{b}text"
WEIGHTS = {
    "ADD": 12, "MADD": 10, "INSERT": 10, "EXISTS": 6, "MEXISTS": 5, "RESERVE": 6,
    "CARD": 2, "INFO": 4, "DEBUG": 2, "SCANDUMP": 3, "LOADCHUNK": 3,
}  # fmt: skip
FILL = "BF.INSERT <key> CAPACITY 2 ITEMS <item> <item> <item>"


def payload(version, fields):
    return module_payload(b"MBbloom--", version, fields)


def early_payload(version, capacity, error_rate, flags):
    """Returns an empty filter. Flags exist since version 2. Before, only version 0 has exact sizes."""
    flags = flags if version >= 2 else int(not version)
    layer = new_layer(capacity, error_rate, flags)
    size = layer.size if version else (int(capacity * layer.item_bits) + 7) // 8
    bits = [0 if layer.exponent and version < 3 else layer.bits, layer.exponent] if version else []
    header = [0, 1, flags, 3][: (2, 2, 3, 3, 4)[version]]
    numbers = [layer.capacity, error_rate, layer.hashes, layer.item_bits, *bits]
    return payload(version, [*header, *numbers, bytes(size), 0])


class Requests(FamilyRequests):
    keys, text_key, weights = KEYS, TEXT_KEY, {f"BF.{name}": weight for name, weight in WEIGHTS.items()}

    def rate(self):
        return b"%.3g" % self.uniform(1e-4, 0.9) if self.random() < 0.5 else self.number("0.01 .5 1e-9 1e-40")

    def capacity(self):
        return self.number("1 2 3 5 10 20 100 777")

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
        return self.command(key)

    def arguments(self, name):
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
