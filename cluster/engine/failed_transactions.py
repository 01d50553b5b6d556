"""The form in which a client of standalone-port gets the error of a transaction that fails as a whole.

phpredis takes an error reply to a pipelined EXEC for an empty array, but raises an error inside the array.
ioredis and Jedis do the opposite, so no single form reaches every application.
"""

from __future__ import annotations

from starling.cluster.session.session import Session


def needs_error_per_command(session: Session, argv: list[bytes]) -> bool:
    """Returns whether the last request was EXEC from what may be phpredis, which names no library and sends
    commands in upper case. ioredis sends lower case, and most other clients use CLIENT SETINFO.
    """
    if session.last_command != "exec" or session.lib_name:
        return False
    origin = session.origin
    return origin.is_standalone and origin.stream is None and argv[0].isupper()


def error_per_command(error: bytes, count: int) -> bytes:
    """Returns the encoded reply of EXEC for `count` commands. Without any, that is the encoded `error`."""
    return b"*%d\r\n%b" % (count, error * count) if count else error
