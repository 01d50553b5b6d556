"""Wraps handwritten bytes as a DUMP payload, an RDB file or a ziplist."""

from starling.protocol.checksum import crc64


def with_footer(body: bytes, version: int = 10) -> bytes:
    data = body + version.to_bytes(2, "little")
    return data + crc64(data).to_bytes(8, "little")


def file(body: bytes, version: int = 10) -> bytes:
    data = b"REDIS%04d" % version + body + b"\xff"
    return data + (crc64(data).to_bytes(8, "little") if version >= 5 else b"")


def ziplist(entries: list[str]) -> bytes:
    body, before, tail = b"", 0, 10
    for entry in entries:
        head = bytes((before,)) if before < 254 else b"\xfe" + before.to_bytes(4, "little")
        tail = 10 + len(body)
        body += head + bytes.fromhex(entry)
        before = len(head) + len(entry) // 2
    return (
        (11 + len(body)).to_bytes(4, "little")
        + tail.to_bytes(4, "little")
        + len(entries).to_bytes(2, "little")
        + body
        + b"\xff"
    )
