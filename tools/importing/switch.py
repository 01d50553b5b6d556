"""What an import needs of a way to close its source: write_limit.py and demotion.py."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from starling.tools.lib.client.connection import Client


class Switch(Protocol):
    may_be_closed: bool
    """Whether some node of the source may refuse writes for this import."""
    makes_replica: bool
    """Whether the source syncs from the target as soon as that is open, which replaces the source's data."""

    def check(self) -> None:
        """Comes first, and changes nothing. Raises AdminError if the source cannot be closed, and warns."""

    def refresh(self) -> bool:
        """Notices what another run has done. Returns whether all primaries are closed for this target."""

    def obstacle(self, *, before_copy: bool = False) -> str:
        """Says why the source cannot be closed now or, `before_copy`, is not worth copying yet."""

    def prepare(self, *, is_resumed: bool = False) -> None:
        """Keeps replicas from taking the writes instead. No client notices that."""

    def stop_writes(self, drain: Callable[[], object]) -> None:
        """`drain` applies the source's writes so far."""

    def require_closed(self, target: Client) -> None:
        """Follows the last drain. Raises AdminError if the source may have a write that `target` lacks."""

    def reopen(self) -> None:
        """Undoes the steps above where it can. If `may_be_closed`, the target must be unable to open."""

    def finish(self, target: Client, *, has_new_login: bool) -> None:
        """Comes once the target is open, and reports the way back."""
