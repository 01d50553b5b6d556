"""Random requests for t-digests, and payloads with chosen content."""

from tests.support.redisbloom import FamilyRequests, module_payload

KEYS = (b"{d}1", b"{d}2", b"{d}3", b"{d}4")
TEXT_KEY = b"{d}text"
WEIGHTS = {
    "CREATE": 10, "ADD": 30, "MERGE": 8, "RESET": 1, "MIN": 2, "MAX": 2, "QUANTILE": 6, "CDF": 6, "RANK": 4,
    "REVRANK": 4, "BYRANK": 4, "BYREVRANK": 4, "TRIMMED_MEAN": 5, "INFO": 4,
}  # fmt: skip
_BAD_NUMBERS = "0 -1 x 1.5 '' inf -inf nan 1e400"
FILL = "TDIGEST.CREATE <key> COMPRESSION 2; TDIGEST.ADD <key> 1 2 2 3 5 8 13 21 34 55 89 0.5 -7 2 2 1 3 3"


def fields_of(compression, nodes):
    """Returns the module data of a digest with these means and weights."""
    means, weights = [float(mean) for mean, _ in nodes], [float(weight) for _, weight in nodes]
    counts = [6 * compression + 10, len(nodes), 0, 0]
    return [float(compression), means[0], means[-1], *counts, sum(weights), 0.0, *means, *weights]


def payload(fields):
    return module_payload(b"TDIS-TYPE", 0, fields)


class Requests(FamilyRequests):
    weights = {f"TDIGEST.{name}": weight for name, weight in WEIGHTS.items()}
    repeats = 0.3
    """The share of the observations that are small integers, and so have equals."""
    _last_value = b"0"

    def or_bad(self, texts):
        if self.random() < 0.06:
            texts[self.randrange(len(texts))] = self.one_of(_BAD_NUMBERS)
        return texts

    def value(self):
        if self.random() < self.repeats:
            return b"%d" % self.randint(-3, 9)
        self._last_value = b"%a" % (self.lognormvariate(1, 2) - self.random() * 5)
        return self._last_value

    def several(self, draw, most):
        return [draw() for _ in range(self.randint(1, most))]

    def fraction(self):
        return self.one_of("0 1 .5 0.25 0.99 0.001") if self.random() < 0.3 else b"%.3f" % self.random()

    def compression(self):
        return [self.one_of("COMPRESSION compression"), *self.or_bad([self.one_of("1 2 5 10 30 100 500")])]

    def key(self):
        return TEXT_KEY if self.random() < 0.02 else self.choice(KEYS)

    def request(self):
        if self.random() < 0.02:
            return [b"DEL", self.choice(KEYS)]
        return self.command(self.key())

    def arguments(self, name):
        match name:
            case "CREATE":
                return self.compression() if self.random() < 0.8 else []
            case "ADD":
                values = self.several(self.value, self.choice((1, 3, 10, 40, 250)))
                return [*values, self.one_of("x '' inf -inf nan 1e400")] if self.random() < 0.05 else values
            case "MERGE":
                sources = self.several(self.key, 3)
                options = self.sample([self.compression(), [b"OVERRIDE"]], self.randint(0, 2))
                return [
                    *self.or_bad([b"%d" % len(sources)]),
                    *sources,
                    *(arg for each in options for arg in each),
                ]
            case "QUANTILE":
                return self.or_bad(self.several(self.fraction, 8))
            case "CDF" | "RANK" | "REVRANK":
                return self.or_bad([self._last_value, *self.several(self.value, 8)])
            case "BYRANK" | "BYREVRANK":
                return self.or_bad(self.several(lambda: b"%d" % (2 ** self.uniform(0, 10) - 1), 8))
            case "TRIMMED_MEAN":
                return self.or_bad(sorted([self.fraction(), self.fraction()], key=float))
        return []
