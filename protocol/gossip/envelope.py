"""What stands around the frames of codec.py on their way, in numbers that are big-endian.

Without a secret a datagram is a frame, and a TCP link, which carries one direction only, is

    bytes
    8      "STARLNG1"
    2      the opener's bus port
           frames, one after another

With a secret the opener of a link says

    8      "STARLNG2"
    2      the opener's bus port
    32     random bytes
    16     proof that it knows the secret

and hears "STARLNG0" from one that does not know this secret, or else

    32     random bytes
    16     proof that the other knows it, too

before it sends records, sealed with a key that only this link has, and numbered by their order:

    4      length of what follows
    1      0, or DATAGRAM_FALLBACK: the frame would be a datagram if there were a key for it
           the frame
    16     tag

Both ends have now also a key for datagrams in each direction:

    2      "SE"
    8      key id, the same for both directions
    8      number of the datagram under this key, from 1
           the frame
    16     tag

Who does not know a key id (any more) says so, and the other opens a link to agree on a new one:

    2      "SF"
    8      key id
"""

from __future__ import annotations

from typing import Final

from starling.protocol.gossip.fields import MalformedFrame

PLAIN_LINK: Final = b"STARLNG1"
ENCRYPTED_LINK: Final = b"STARLNG2"
REFUSAL: Final = b"STARLNG0"
PREFACE_BYTES: Final = len(PLAIN_LINK) + 2
NONCE_BYTES: Final = 32
TAG_BYTES: Final = 16
HELLO_BYTES: Final = PREFACE_BYTES + NONCE_BYTES + TAG_BYTES
ANSWER_BYTES: Final = NONCE_BYTES + TAG_BYTES
DATAGRAM_FALLBACK: Final = 1

ENCRYPTED_DATAGRAM: Final = b"SE"
UNKNOWN_KEY: Final = b"SF"
KEY_ID_BYTES: Final = 8
KEY_ID_END: Final = len(ENCRYPTED_DATAGRAM) + KEY_ID_BYTES
DATAGRAM_HEADER_BYTES: Final = KEY_ID_END + 8


class AuthenticationFailed(MalformedFrame):
    """It is not by one who has the key, or was altered on its way, or is there for the second time."""
