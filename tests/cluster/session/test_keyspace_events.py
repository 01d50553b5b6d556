"""Tests which classes of keyspace notifications are published, and on which channels. tests/parity covers
each command's events.
"""

from __future__ import annotations

import ast
from pathlib import Path
from typing import cast

import pytest

import starling.cluster.commands
from starling.cluster.session.keyspace_events import event_classes
from starling.protocol.resp.types import Push
from tests.support.engine_harness import Client, EngineHarness


def listening(classes: str) -> tuple[EngineHarness, Client]:
    harness = EngineHarness()
    listener = Client(harness)
    listener.call("PSUBSCRIBE", "__key*")
    harness.call("CONFIG", "SET", "notify-keyspace-events", classes)
    listener.got.clear()
    return harness, listener


def received(listener: Client) -> list[tuple[bytes, bytes]]:
    """Returns the (channel, message) pairs that the client has received since the last call."""
    pushes = [push for push in listener.got if isinstance(push, Push)]
    listener.got.clear()
    return [(cast(bytes, push[2]), cast(bytes, push[3])) for push in pushes]


def test_an_event_is_published_on_keyspace_and_keyevent_channels() -> None:
    harness, listener = listening("KEA")
    harness.call("SELECT", 1)
    harness.call("SET", "k", "v")
    assert received(listener) == [(b"__keyspace@1__:k", b"set"), (b"__keyevent@1__:set", b"k")]


@pytest.mark.parametrize("classes", ["", "A", "K", "El", "KEh$"])
def test_only_enabled_classes_are_published(classes: str) -> None:
    harness, listener = listening(classes)
    harness.call("SADD", "k", "m")
    harness.call("XGROUP", "CREATE", "x", "g", "$", "MKSTREAM")
    assert received(listener) == []


def test_new_keymiss_and_expired_events() -> None:
    harness, listener = listening("Exnm")
    harness.call("GET", "k")
    harness.call("OBJECT", "ENCODING", "k")
    harness.call("PSETEX", "k", 5, "v")
    harness.call("SET", "k", "w", "KEEPTTL")
    harness.clock.now_ms += 6
    harness.engine.tick()
    expected = [(b"keymiss", b"k"), (b"new", b"k"), (b"expired", b"k")]
    assert received(listener) == [(b"__keyevent@0__:" + event, key) for event, key in expected]
    harness.call("CONFIG", "SET", "notify-keyspace-events", "")
    harness.call("GET", "k")
    harness.call("SET", "k", "v")
    assert received(listener) == []


def test_commands_from_the_primary_publish_events() -> None:
    harness, listener = listening("E$")
    harness.engine.apply([b"SET", b"k", b"v"])
    assert received(listener) == [(b"__keyevent@0__:set", b"k")]


def test_every_event_that_a_command_names_has_a_class() -> None:
    folder = Path(str(starling.cluster.commands.__file__)).parent
    named: set[bytes] = set()
    for path in folder.rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute | ast.Name):
                name = node.func.attr if isinstance(node.func, ast.Attribute) else node.func.id
                if name in (
                    "changed",
                    "metadata_changed",
                    "report_removed",
                    "store_result",
                    "_store",
                    "_remove",
                ):
                    named |= {leaf.value for leaf in _leaves(node) if isinstance(leaf.value, bytes)}
    assert {b"set", b"lpop", b"zadd", b"sinterstore"} <= named
    assert named <= event_classes().keys()


def _leaves(call: ast.Call) -> list[ast.Constant]:
    return [leaf for each in call.args for leaf in ast.walk(each) if isinstance(leaf, ast.Constant)]
