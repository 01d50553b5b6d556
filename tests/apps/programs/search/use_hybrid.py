"""Runs the hybrid searches of Agno and redisvl. The second argument names redis-py's client class."""

import sys

import redis
from agno.knowledge.document import Document
from agno.knowledge.embedder import Embedder
from agno.vectordb.redis import RedisDb
from agno.vectordb.search import SearchType
from redisvl.query import HybridQuery
from redisvl.query.filter import Tag
from rounds import embed

TEXTS = {"tea": "green tea", "pot": "a pot for tea and coffee", "cup": "a cup", "jam": "plum jam"}


class FixedEmbedder(Embedder):
    def get_embedding(self, text):
        return embed(text)

    def get_embedding_and_usage(self, text):
        return embed(text), None


client = getattr(redis, sys.argv[2]).from_url(sys.argv[1])
embedder = FixedEmbedder(dimensions=384)
url = sys.argv[1] + "?cluster=true" * (sys.argv[2] == "RedisCluster")  # Agno passes only this to redisvl.
store = RedisDb(sys.argv[2], url, client, embedder=embedder, search_type=SearchType.hybrid)
store.create()
store.insert("all", [Document(id=name, name=name, content=text) for name, text in TEXTS.items()])
assert [each.name for each in store.search("green tea", limit=2)] == ["tea", "pot"]

for method in ("RRF", "LINEAR"):
    query = HybridQuery(
        "coffee",
        "content",
        embed("a cup"),
        "embedding",
        vector_search_method="KNN",
        filter_expression=Tag("name") != "jam",
        combination_method=method,
        yield_text_score_as="text",
        yield_vsim_score_as="vector",
        return_fields=["name"],
    )
    rows = {row["name"]: row for row in store.index.query(query)}
    assert set(rows) == {"tea", "pot", "cup"}, rows
    assert float(rows["pot"]["text"]) > 0 and float(rows["cup"]["vector"]) > 0.999, rows
