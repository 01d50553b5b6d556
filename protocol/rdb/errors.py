"""The exceptions raised for invalid RDB files and DUMP payloads."""

from __future__ import annotations


class CorruptPayload(Exception):
    """A DUMP payload, or a value in an RDB file, is invalid. The message gives the reason."""


class BadFooter(CorruptPayload):
    """A DUMP payload has an unsupported version or a wrong checksum."""


class CorruptFile(Exception):
    """An RDB file is invalid. It carries the reason and the byte offset."""

    def __init__(self, offset: int, reason: str) -> None:
        super().__init__(f"{reason} at offset {offset}")
        self.offset = offset
        self.reason = reason


class BytesLeftOver(CorruptFile):
    """The RDB file is valid and was read completely, but more data follows it at `offset`."""

    def __init__(self, offset: int) -> None:
        super().__init__(offset, "bytes left over after the end")
