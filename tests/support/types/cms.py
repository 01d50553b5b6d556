"""Random requests for count-min sketches."""

from tests.support.redisbloom import FamilyRequests

FILL = "CMS.INITBYDIM <key> 3 2; CMS.INCRBY <key> <item> 1 <item> 5"
WEIGHTS = {
    "CMS.INITBYDIM": 6, "CMS.INITBYPROB": 1, "CMS.INCRBY": 10, "CMS.QUERY": 4, "CMS.MERGE": 8, "CMS.INFO": 2,
}  # fmt: skip


class Requests(FamilyRequests):
    keys, text_key, weights = (b"{m}1", b"{m}2", b"{m}3"), b"{m}text", WEIGHTS

    def arguments(self, name):
        match name:
            case "INITBYDIM":
                return [self.number("7 " * 12 + "1 1100"), self.number("3 " * 12 + "1 70")]
            case "INITBYPROB":
                probability = self.choice((2 ** -self.randint(1, 140), self.uniform(1e-3, 0.99)))
                return [self.number("0.3 0.3 .5 0.01 0.999"), self.number(repr(probability))]
            case "INCRBY":
                amounts = "0 1 2 50 7000 " * 20 + "2147483648 4294967295 4294967297"
                return [each for item in self.items(4) for each in (item, self.number(amounts))]
            case "QUERY":
                return self.items(6)
            case "MERGE":
                sources = self.choices((*self.keys * 9, self.text_key), k=self.randint(1, 3))
                weights = [self.number("0 1 1 2 3 -1 100000 4294967296") for _ in sources]
                weighted = [self.one_of("WEIGHTS weights"), *weights] if self.random() < 0.5 else []
                return [self.number(str(len(sources))), *sources, *weighted]
        return []
