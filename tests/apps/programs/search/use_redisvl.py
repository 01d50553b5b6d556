"""Adds to an index, a semantic cache and a message history, and queries each."""

import runpy

from redisvl.query import CountQuery, VectorQuery
from redisvl.query.filter import Tag
from redisvl.utils.vectorize import CustomVectorizer
from rounds import embed, run

snippet = runpy.run_path("snippet", {"vectorizer": CustomVectorizer(embed)})
index, cache, history = snippet["index"], snippet["cache"], snippet["history"]


def use_index(number):
    index.load([{"id": str(number), "topic": "birds", "embedding": embed(f"page {number}")}], id_field="id")
    birds = Tag("topic") == "birds"
    assert index.query(CountQuery(birds)) == number + 1
    nearest = index.query(VectorQuery(embed(f"page {number // 2}"), "embedding", ["topic"], birds))[0]
    assert (nearest["id"], nearest["topic"]) == (f"page:{number // 2}", "birds")


def use_cache(number):
    cache.store(f"question {number}", f"answer {number}")
    assert [hit["response"] for hit in cache.check(f"{number // 2} Question")] == [f"answer {number // 2}"]
    assert cache.check("something else") == []


def use_history(number):
    history.add_message({"role": "user", "content": f"message {number}"})
    assert history.get_recent(1, as_text=True) == [f"message {number}"]
    assert set(history.get_relevant(f"{number // 2} message", as_text=True)) == {f"message {number // 2}"}


run(use_index, use_cache, use_history)
