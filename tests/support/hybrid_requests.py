"""Seeded documents and FT.HYBRID requests."""

import struct
from random import Random

WORDS = ["tea", "teas", "coffee", "milk", "run", "running", "sugar", "cup", "pot"]
STAGES = [
    "",
    "LIMIT 1 3",
    "LIMIT 0 0",
    "LOAD *",
    "LOAD 5 @n @__score AS s @__key",
    "LOAD 1 @n APPLY @n*@__score AS x SORTBY 2 @x DESC FILTER @n>3",
    "GROUPBY 1 @g REDUCE MAX 1 @__score REDUCE TOLIST 1 @__key SORTBY 1 @g",
    "LOAD 1 @n APPLY lower(@n)+1 AS x",
    "APPLY @unknown AS x",
]


def create(metric="L2"):
    vector = f"v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC {metric}"
    return f"FT.CREATE i PREFIX 1 k SCHEMA t TEXT g TAG n NUMERIC {vector}".split()


class HybridRequests(Random):
    def vector(self):
        return struct.pack("<2f", self.randint(-3, 3), self.randint(1, 4))

    def documents(self, count, digits=1):
        for number in range(count):
            values = "t", " ".join(self.choices(WORDS, k=self.randint(1, 6))), "g", self.choice("xyz")
            vector = ("v", self.vector()) if number % 7 else ()
            yield "HSET", f"k{number:0{digits}}", *values, "n", str(number), *vector

    def text(self):
        return self.choice(" |").join(self.sample([*WORDS, "te*", "~milk", "absent"], self.randint(1, 2)))

    def request(self):
        text = "SEARCH", self.text(), *self.choice(("", "SCORER TFIDF", "SCORER BM25STD.NORM")).split()
        vector = self.choice(("", "KNN 2 K 3", "RANGE 2 RADIUS 2", "FILTER @g:{x}", "YIELD_SCORE_AS near"))
        method = self.choice(("RRF 2 WINDOW 4", "LINEAR 0", "LINEAR 4 ALPHA 2 BETA 1 YIELD_SCORE_AS both"))
        rest = f"VSIM @v $v {vector} COMBINE {method} {self.choice(STAGES)}".split()
        return "FT.HYBRID", "i", *text, *rest, "PARAMS", "2", "v", self.vector()
