"""Maps Redis's cluster bus packet types to Starling's messages, for DEBUG DROP-CLUSTER-PACKET-FILTER.

Source: https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/
"""

from __future__ import annotations

from typing import Final

from starling.protocol.gossip.messages import (
    Ack,
    FailFact,
    IndirectAck,
    Meet,
    Message,
    PauseRequest,
    Probe,
    Published,
    Rumors,
    Update,
    Vote,
    VoteRequest,
)

FAIL: Final = 3

KINDS: Final[dict[int, tuple[type[Message], ...]]] = {
    0: (Probe,),  # PING
    1: (Ack, IndirectAck),  # PONG, direct or forwarded
    2: (Meet,),
    4: (Published,),
    5: (VoteRequest,),
    6: (Vote,),
    7: (Update,),
    8: (PauseRequest,),  # MFSTART
}


def is_dropped(message: Message, number: int) -> bool:
    """Whether a message corresponds to the Redis packet type `number`."""
    if number == FAIL:
        return isinstance(message, Rumors) and any(type(each.fact) is FailFact for each in message.rumors)
    return isinstance(message, KINDS.get(number, ()))
