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

    def put(self, data: bytes | bytearray, _size: int) -> int:
        """Calls write() for data of that size, which is not 0, and returns unsent_bytes()."""
        self.write(data)
        return self.unsent_bytes()


class _Adapter(LinkOutput):
    def __init__(self, link: Writable) -> None:
        self._link = link

    def write(self, data: bytes | bytearray) -> None:
        self._link.write(data)

    def unsent_bytes(self) -> int:
        return self._link.unsent_bytes()


def output_of(link: Writable) -> LinkOutput:
    return link if isinstance(link, LinkOutput) else _Adapter(link)
