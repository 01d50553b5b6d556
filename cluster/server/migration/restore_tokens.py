"""*Restore tokens* let the target reject a late RESTORE from an abandoned MIGRATE or a replaced source.

They are fencing tokens. Each RESTORE carries the source's "shard id:config epoch:incarnation:failed
transfers", and the target rejects a token older than the newest that it has seen.
"""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.core import Core
from starling.protocol.slot_records import SlotRecord

TOKEN_OPTION = b"FENCE"
"""The Starling-only RESTORE-ASKING option that carries a restore token, by which the importing node rejects
late requests from an abandoned MIGRATE.
"""
RETURNING = b"returning"
"""The value of RESTORE-ASKING's FENCE option when the importing node moves a key back to the slot's source
node. It takes the place of the usual restore token.
"""


class RestoreTokens:
    """`write` must replicate and persist a record, and store its tokens in `newest`."""

    def __init__(self, core: Core | None, write: Callable[[SlotRecord], None]) -> None:
        self._core = core
        self._write = write
        self.newest: dict[int, str] = {}

    def admit(self, slot: int, token: str) -> bool:
        """Returns whether to accept a RESTORE into an importing slot.

        `token` identifies the source node's MIGRATE attempt. The newest token seen for each slot is stored. A
        RESTORE with an older token belongs to an abandoned attempt and is rejected. Raises ValueError if the
        token is malformed.
        """
        known = self.newest.get(slot)
        if token == known:
            return True
        shard_id, age = parse_token(token)
        if self._core is None or slot not in self._core.importing:
            return False
        if known is not None and parse_token(known)[0] == shard_id and parse_token(known)[1] > age:
            return False
        self._write(SlotRecord(restore_tokens={slot: token}))
        return True


def restore_token(core: Core, incarnation: int, failed_transfers: int) -> bytes:
    """Builds the token that this node's MIGRATEs send with each RESTORE, so that the importing node can
    reject late requests from an older attempt. It increases with each failover, restart and failed transfer.

    `incarnation` is the node's SWIM incarnation number at startup.
    """
    return (
        f"{core.members.shard_id(core.me)}:{core.me.config_epoch}:{incarnation}:{failed_transfers}".encode()
    )


def parse_token(token: str) -> tuple[str, tuple[int, int, int]]:
    if len(token) > 128:
        raise ValueError("fencing token too long")
    shard_id, epoch, incarnation, failed_transfers = token.split(":")
    return shard_id, (int(epoch), int(incarnation), int(failed_transfers))
