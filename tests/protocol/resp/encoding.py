"""Encodes a reply to bytes in one call."""

from starling.protocol.resp.types import Reply
from starling.protocol.resp.writer import encode


def encoded(value: Reply, protocol: int = 2) -> bytes:
    out = bytearray()
    encode(value, protocol, out)
    return bytes(out)
