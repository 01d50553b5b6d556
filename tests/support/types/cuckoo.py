"""Random requests for cuckoo filters."""

from tests.support.redisbloom import FamilyRequests, module_payload

FILL = "CF.INSERT <key> CAPACITY 4 ITEMS <item> <item> <item> <item> <item> <item>"
WEIGHTS = {
    "CF.ADD": 10, "CF.ADDNX": 5, "CF.INSERT": 8, "CF.INSERTNX": 5, "CF.DEL": 40, "CF.RESERVE": 12,
    "CF.EXISTS": 3, "CF.MEXISTS": 3, "CF.COUNT": 4, "CF.INFO": 2, "CF.DEBUG": 2, "CF.COMPACT": 2,
    "CF.SCANDUMP": 3, "CF.LOADCHUNK": 3,
}  # fmt: skip
_OPTIONS = {
    b"BUCKETSIZE": "1 1 2 3 4 5 255 256",
    b"MAXITERATIONS": "1 2 3 7 500 65536",
    b"EXPANSION": "0 0 1 2 3 32769",
    b"OTHER": "1",
}


class Requests(FamilyRequests):
    keys, text_key, weights = (b"{c}1", b"{c}2", b"{c}3"), b"{c}text", WEIGHTS

    def items(self, most):
        """There are few, so that deletions find them."""
        return [b"item\0%d" % self.randrange(60) for _ in range(self.randint(1, most))]

    def request(self):
        if self.random() < 0.005:
            early = module_payload(b"MBbloomCF", self.randrange(4), [2, 4, 0, bytes(8), bytes(8)])
            return [b"RESTORE", self.choice(self.keys), b"0", early, b"REPLACE"]
        return super().request()

    def arguments(self, name):
        match name:
            case "ADD" | "ADDNX" | "DEL" | "EXISTS" | "COUNT":
                return self.items(1)
            case "MEXISTS":
                return self.items(8)
            case "RESERVE":
                args = [self.number("2 4 8 11 20 33 600")]
                for option in self.sample([*_OPTIONS], self.randint(0, 3)):
                    args += self.choice((option, option.lower())), self.number(_OPTIONS[option])
                return args
            case "INSERT" | "INSERTNX":
                args = (
                    [self.one_of("CAPACITY cap"), self.number("3 4 9 16 40")] if self.random() < 0.8 else []
                )
                args += [self.one_of("NOCREATE n")] if self.random() < 0.2 else []
                return [*args, self.one_of("ITEMS " * 20 + "i other"), *self.items(12)]
            case "SCANDUMP":  # RedisBloom misreads an iterator that it has not returned.
                return [self.one_of("0 0 1 1 -1 x 1000000000")]
            case "LOADCHUNK":  # RedisBloom does not check the end of a chunk.
                iterator = self.one_of("1 2 3 3 3 0 -1 x")
                return [iterator, self.randbytes(self.randrange(3))]
        return []
