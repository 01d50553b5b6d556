"""Explains why a replica cannot sync, from the last error that it reports in INFO replication."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from starling.protocol.error_texts import (
    LINK_FAILED,
    LINK_TIMED_OUT,
)


class Cause(NamedTuple):
    """`command` is set if the primary will refuse the replica until a setting changes, and changes it.
    `is_local` says that the primary refuses the tools too, and accepts it only over the loopback interface.
    `is_blocked` says that the replica gets no connection, or no data on it.
    """

    text: str
    command: str = ""
    is_local: bool = False
    is_blocked: bool = False

    @property
    def is_refusal(self) -> bool:
        return bool(self.command)


_SET_PASSWORD = "CONFIG SET masterauth PASSWORD"
_REFUSALS = {
    "NOAUTH": Cause("the primary requires a password, but masterauth is not set", _SET_PASSWORD),
    "WRONGPASS": Cause("the primary rejects the password in masterauth, or masteruser", _SET_PASSWORD),
    "without any password configured": Cause(
        "masterauth is set, but the primary has no requirepass", 'CONFIG SET masterauth ""'
    ),
    "NOPERM": Cause(
        "the user in masteruser, or else the default user, may not replicate",
        "ACL SETUSER USER +psync +replconf +ping",
    ),
    "DENIED": Cause(
        "the primary is in protected mode, because it has no password",
        "CONFIG SET requirepass PASSWORD masterauth PASSWORD",
        is_local=True,
    ),
}


def explain_link(fields: Mapping[str, str]) -> Cause | None:
    """Returns the cause that a replica's INFO fields show, or None if its last attempt has not failed."""
    error = fields.get("master_link_error") or fields.get("master_sync_error")
    if not error:
        return None
    if error.startswith((LINK_FAILED, LINK_TIMED_OUT)):
        primary = f"{fields.get('master_host')}:{fields.get('master_port')}"
        text = f"{error}. Check that it can reach {primary}, and tls-replication and the certificates"
        return Cause(text, is_blocked=True)
    return next((cause for part, cause in _REFUSALS.items() if part in error), Cause(error))
