"""Continues one thread of a graph, and adds to a store."""

import operator
import runpy
from typing import Annotated, TypedDict

from langgraph.graph import START, StateGraph
from rounds import embed, run

snippet = runpy.run_path("snippet", {"embed_texts": lambda texts: [embed(text) for text in texts]})
checkpointer, store = snippet["checkpointer"], snippet["store"]


class State(TypedDict):
    numbers: Annotated[list[int], operator.add]
    distinct: int


builder = StateGraph(State).add_node("count", lambda state: {"distinct": len(set(state["numbers"]))})
graph = builder.add_edge(START, "count").compile(checkpointer=checkpointer, store=store)
THREAD = {"configurable": {"thread_id": "thread-1"}}


def use_checkpointer(number):
    assert graph.invoke({"numbers": [number]}, THREAD)["distinct"] == number + 1
    latest, earlier = graph.get_state_history(THREAD, limit=2)
    assert latest.values["distinct"] == number + 1
    assert earlier.next == ("count",)


def use_store(number):
    namespace = ("users", "ada")
    store.put(namespace, f"note-{number}", {"text": f"note {number}"})
    assert store.get(namespace, "note-0").value == {"text": "note 0"}
    assert len({item.key for item in store.search(("users",), limit=10_000)}) == number + 1
    assert store.search(namespace, query=f"{number // 2} note")[0].key == f"note-{number // 2}"
    assert store.list_namespaces() == [namespace]


run(use_checkpointer, use_store)
