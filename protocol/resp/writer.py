"""Encodes replies in RESP2 and RESP3.

Source: https://redis.io/docs/latest/develop/reference/protocol-spec/
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from starling.protocol.doubles import format_double
from starling.protocol.resp.builder import add_built
from starling.protocol.resp.large_bulks import References, is_large
from starling.protocol.resp.primitives import add_bulk, add_bulks, add_header, add_integer, add_line, add_ok
from starling.protocol.resp.types import (
    LATER,
    NO_REPLY,
    NULL_ARRAY,
    OK,
    Attributed,
    Batch,
    BigNumber,
    DoubleText,
    Encoded,
    ErrorReply,
    MapReply,
    Push,
    Repeated,
    Reply,
    SetReply,
    Status,
    Verbatim,
)


def encode(value: Reply, protocol: int, out: bytearray, references: References | None = None) -> None:
    """Appends a reply to `out` in RESP `protocol` (2 or 3). Raises TypeError if it is not a Reply.

    If `references` is given, large strings may be added to it instead of being copied.
    """
    kind = type(value)
    if kind is bytes:
        if is_large(len(value)) and references is not None:  # type: ignore[arg-type]
            _encode_reference(value, out, references)  # type: ignore[arg-type]
        else:
            add_bulk(out, value)  # type: ignore[arg-type]  # cast() would be a call for each value
    elif kind is int:
        add_integer(out, value)  # type: ignore[arg-type]
    elif value is OK:
        add_ok(out)
    elif kind is Status:
        add_line(out, b"+", value)  # type: ignore[arg-type]
    elif value is None:
        add_line(out, b"_" if protocol == 3 else b"$", b"" if protocol == 3 else b"-1")
    elif kind is list:
        _encode_list(value, protocol, out, references)  # type: ignore[arg-type]
    elif not add_built(out, value):
        _encode_other(value, protocol, out, references)


def _encode_reference(value: bytes, out: bytearray, references: References) -> None:
    add_header(out, b"$", len(value))
    references.add(len(out), value)
    out += b"\r\n"


def _encode_other(value: Any, protocol: int, out: bytearray, references: References | None) -> None:
    """Encodes the less common types. Those that data commands return are tested before the table lookup."""
    kind = type(value)
    if kind is bool:
        if protocol == 3:
            add_line(out, b"#", b"t" if value else b"f")
        else:
            add_line(out, b":", b"1" if value else b"0")
    elif kind is float:
        _encode_double_text(format_double(value), protocol, out)
    elif kind is Push:
        add_header(out, b">" if protocol == 3 else b"*", len(value))
        _encode_items(value, protocol, out, references)
    elif kind is MapReply:
        _map_header(len(value) // 2, protocol, out)
        _encode_items(value, protocol, out, references)
    elif kind is SetReply:
        add_header(out, b"~" if protocol == 3 else b"*", len(value))
        _encode_items(value, protocol, out, references)
    elif kind is dict:
        _encode_map(value, protocol, out)
    elif value is NULL_ARRAY:
        add_line(out, b"_" if protocol == 3 else b"*", b"" if protocol == 3 else b"-1")
    else:
        _encoder(kind)(value, protocol, out)


def _encode_bulk(value: bytes, _protocol: int, out: bytearray) -> None:
    add_bulk(out, value)


def _encode_items(items: list[Reply], protocol: int, out: bytearray, references: References | None) -> None:
    if add_bulks(out, items):
        return
    for item in items:
        encode(item, protocol, out, references)


def _encode_list(value: list[Reply], protocol: int, out: bytearray, references: References | None) -> None:
    add_header(out, b"*", len(value))
    _encode_items(value, protocol, out, references)


def _encode_repeated(value: Repeated, protocol: int, out: bytearray) -> None:
    written = value.written.get(protocol)
    if written is None:
        written = value.written[protocol] = bytearray()
        _encode_list(value, protocol, written, None)
    out += written


def encoded(value: Reply, protocol: int) -> Encoded:
    """Returns a reply in the form that takes the least memory to keep and the least time to send."""
    out = bytearray()
    encode(value, protocol, out)
    return Encoded(out)


def _add_encoded(value: Encoded, _protocol: int, out: bytearray) -> None:
    out += value


def _map_header(pairs: int, protocol: int, out: bytearray) -> None:
    if protocol == 3:
        add_header(out, b"%", pairs)
    else:
        add_header(out, b"*", 2 * pairs)


def _encode_map(value: dict[bytes, Reply], protocol: int, out: bytearray) -> None:
    _map_header(len(value), protocol, out)
    for key, item in value.items():
        encode(key, protocol, out)
        encode(item, protocol, out)


def _encode_batch(value: Batch, protocol: int, out: bytearray) -> None:
    out += b"*%d\r\n" % value.replies
    _encode_items(value, protocol, out, None)


def _encode_error(value: ErrorReply, _protocol: int, out: bytearray) -> None:
    add_line(out, b"-", value)


def _encode_double_text(value: bytes, protocol: int, out: bytearray) -> None:
    if protocol == 3:
        add_line(out, b",", value)
    else:
        add_bulk(out, value)


def _encode_big_number(value: BigNumber, protocol: int, out: bytearray) -> None:
    if protocol == 3:
        add_line(out, b"(", value)
    else:
        _encode_bulk(value, protocol, out)


def _encode_verbatim(value: Verbatim, protocol: int, out: bytearray) -> None:
    if protocol == 3:
        out += b"=%d\r\n%b:%b\r\n" % (len(value.text) + 4, value.kind, value.text)
    else:
        _encode_bulk(value.text, protocol, out)


def _encode_attributed(value: Attributed, protocol: int, out: bytearray) -> None:
    if protocol == 3:
        out += b"|%d\r\n" % (len(value.attributes) // 2)
        _encode_items(value.attributes, protocol, out, None)
    encode(value.reply, protocol, out)


def _encode_sentinel(value: object, _protocol: int, _out: bytearray) -> None:
    if value is not NO_REPLY and value is not LATER:
        raise TypeError(f"not a reply: {value!r}")


_ENCODERS: Final[dict[type, Callable[..., None]]] = {
    bytearray: _encode_bulk,
    Repeated: _encode_repeated,
    Encoded: _add_encoded,
    Batch: _encode_batch,
    ErrorReply: _encode_error,
    DoubleText: _encode_double_text,
    BigNumber: _encode_big_number,
    Verbatim: _encode_verbatim,
    Attributed: _encode_attributed,
    type(NULL_ARRAY): _encode_sentinel,
}


def _encoder(kind: type) -> Callable[..., None]:
    encoder = _ENCODERS.get(kind)
    if encoder is None:
        raise TypeError(f"not a reply: {kind.__name__}")
    return encoder
