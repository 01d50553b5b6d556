"""How routing plugs into a client connection. standalone/routing/client.py implements it."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.node.clients.stalls import StallCheck
from starling.cluster.node.world import Link
from starling.cluster.session.session import Session


class RequestRouter:
    """Runs one client's requests on other nodes. It is a base class, so that compiled calls are direct."""

    def open(
        self, session: Session, link: Link, stall_check: StallCheck, on_change: Callable[[], None]
    ) -> None:
        raise NotImplementedError

    def begin(self, is_backed_up: bool) -> None:
        """Begins a time slice. `is_backed_up` means that the client does not read its replies."""
        raise NotImplementedError

    def take_reply(self, out: bytearray) -> bool:
        """Moves the oldest reply to `out`, and returns whether that was all of it."""
        raise NotImplementedError

    def accepts(self) -> bool:
        raise NotImplementedError

    def route(self, argv: list[bytes]) -> bool:
        """Takes a request that needs no check by the engine, and returns whether it did."""
        raise NotImplementedError

    def after_engine(self) -> bool:
        """Returns whether the engine has passed its request on to this router."""
        raise NotImplementedError

    def flush(self, is_drained: bool) -> int:
        """Sends the requests. Returns when to run again, 0 if only on input, or -1 if a reply is lost."""
        raise NotImplementedError

    def needs_input(self) -> bool:
        """Whether the client must be read although its requests wait."""
        raise NotImplementedError

    def is_paused(self) -> bool:
        """Whether CLIENT PAUSE on another node may hold a request."""
        raise NotImplementedError

    def is_in_reply(self) -> bool:
        """Whether take_reply() has stopped in the middle of a reply."""
        raise NotImplementedError

    def request_bytes(self) -> int:
        raise NotImplementedError

    def reply_bytes(self) -> int:
        raise NotImplementedError

    def window_bytes(self) -> int:
        """Returns how much of those sizes flow control allows anyway."""
        raise NotImplementedError

    def end_input(self, *, by_client: bool) -> None:
        """Cancels the first request that blocks, now or later."""
        raise NotImplementedError

    def close(self) -> None:
        raise NotImplementedError
