"""Converts replies to forms that can be compared between Starling and redis-server."""

from __future__ import annotations

import re
from typing import Any

from tests.parity.compare import Command
from tests.support.frames import Frame


def without_sanitize(result: object) -> object:
    """Removes the flag sanitize-payload, which users have by default since Redis 7.2, and so all lengths."""
    text = re.sub(r" sanitize-payload|\$16\\r\\nsanitize-payload\\r\\n", "", repr(result))
    return re.sub(r"([$*~])\d+\\r", r"\1", text)


def value(frame: Frame) -> Any:
    """Converts a reply to plain Python values."""
    if frame.kind == b"%":
        children = [value(child) for child in frame.children]
        return dict(zip(children[::2], children[1::2], strict=True))
    if frame.kind in b"*~":
        return [value(child) for child in frame.children]
    return int(frame.text) if frame.kind == b":" else frame.text.decode()


def object_facts(reply: Frame) -> dict[bytes, bytes]:
    return dict(pair.split(b":") for pair in reply.text.removeprefix(b"Value ").split())


def same(command: Command, ours: Frame, theirs: Frame) -> bool:
    """Compares replies, ignoring the hash table order in which Redis lists a library's functions."""
    return ours == theirs or (command[:2] == (b"FUNCTION", b"LIST") and _sorted(ours) == _sorted(theirs))


def _sorted(frame: Frame) -> Frame:
    return Frame(frame.kind, frame.text, tuple(sorted(map(_sorted, frame.children))))
