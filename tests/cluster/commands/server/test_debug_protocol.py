from __future__ import annotations

import pytest

from starling.cluster.commands.server.debug_protocol import REPLIES, sample
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import ErrorReply, Push
from starling.protocol.resp.writer import encode


@pytest.mark.parametrize("name", REPLIES)
def test_every_sample_reply_can_be_encoded(name: bytes) -> None:
    for protocol in (2, 3):
        if name == b"push" and protocol == 2:
            continue
        out = bytearray()
        encode(sample(name.upper(), protocol), protocol, out)
        assert out.endswith(b"\r\n")


def test_attributes_precede_the_reply_only_in_resp3() -> None:
    plain, attributed = bytearray(), bytearray()
    encode(sample(b"attrib", 2), 2, plain)
    encode(sample(b"attrib", 3), 3, attributed)
    assert attributed == b"|1\r\n$14\r\nkey-popularity\r\n*2\r\n$7\r\nkey:123\r\n:90\r\n" + plain


def test_unknown_types_and_resp2_pushes_are_rejected() -> None:
    assert type(sample(b"push", 3)) is Push
    for name, protocol in ((b"push", 2), (b"what", 3), (b"", 3)):
        with pytest.raises(CommandError) as caught:
            sample(name, protocol)
        assert type(caught.value.reply) is ErrorReply
