"""Random requests for top-k sketches."""

from tests.support.redisbloom import FamilyRequests

FILL = "TOPK.RESERVE <key> 2 2 2 0.9; TOPK.ADD <key> <item> <item> <item> <item> <item>"
WEIGHTS = {
    "TOPK.RESERVE": 4, "TOPK.ADD": 10, "TOPK.INCRBY": 8, "TOPK.QUERY": 3, "TOPK.COUNT": 5, "TOPK.LIST": 4,
    "TOPK.INFO": 1,
}  # fmt: skip


class Requests(FamilyRequests):
    """With the decays here, a count is lowered always or never, so RedisBloom's answers are not random."""

    keys, text_key, weights = (b"{t}1", b"{t}2", b"{t}3"), b"{t}text", WEIGHTS

    def items(self, most):
        """RedisBloom cuts an item off at a zero byte."""
        return [b"x" * (number % 7) + b"%d" % number for number in self.choices(range(30), k=most)]

    def request(self):
        argv = super().request()
        return [*argv, b"8"] if argv[0] == b"TOPK.RESERVE" and len(argv) == 3 else argv

    def arguments(self, name):
        match name:
            case "RESERVE":
                shape = self.number("1 2 3 6 11"), self.number("1 5 16 50"), self.number("1 2 3 5")
                return [*shape, self.number("1 1e-30")]
            case "ADD" | "QUERY" | "COUNT":
                return self.items(self.randint(1, 8))
            case "INCRBY":  # After an invalid increment, RedisBloom leaves its reply incomplete.
                amounts = "0 1 2 3 9 70 " * 5 + "1000 100000"
                items = self.items(self.randint(1, 4))
                return [each for item in items for each in (item, self.one_of(amounts))]
            case "LIST":
                return [self.one_of("WITHCOUNT WITHCOUNT with other")][: self.randrange(2)]
        return []
