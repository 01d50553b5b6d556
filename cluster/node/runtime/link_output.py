"""The calls that every reply makes on its link, as C calls in the compiled build."""

from __future__ import annotations

from typing import Protocol


class Writable(Protocol):
    """The part of `Link` that is needed here."""

    def write(self, data: bytes | bytearray, /) -> None: ...

    def unsent_bytes(self) -> int: ...


class LinkOutput:
    """A compiled link inherits from this class. `Link` documents the methods."""

    def write(self, data: bytes | bytearray) -> None:
        raise NotImplementedError

    def unsent_bytes(self) -> int:
        raise NotImplementedError


class _Adapter(LinkOutput):
    def __init__(self, link: Writable) -> None:
        self._link = link

    def write(self, data: bytes | bytearray) -> None:
        self._link.write(data)

    def unsent_bytes(self) -> int:
        return self._link.unsent_bytes()


def output_of(link: Writable) -> LinkOutput:
    return link if isinstance(link, LinkOutput) else _Adapter(link)
