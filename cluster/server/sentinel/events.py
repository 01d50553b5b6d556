"""Publishes Sentinel's events, such as +switch-master, by comparing each view with the one before it."""

from __future__ import annotations

from collections.abc import Iterator

from starling.cluster.core.core import Core
from starling.cluster.server.sentinel.view import Instance, View, view_of
from starling.cluster.session.pubsub import PubSub
from starling.cluster.spec.client_origin import ClientOrigin
from starling.cluster.spec.options import ServerOptions
from starling.protocol.values import mutable


@mutable
class _Audience:
    """The subscribers that get the same addresses, and the view that they were last notified of."""

    channels: PubSub
    view: View | None


class SentinelEvents:
    """The channels of sentinel-port. Messages contain addresses, which depend on whether the subscriber uses
    TLS or IPv6, so each origin has its own set.
    """

    def __init__(self, core: Core | None, options: ServerOptions) -> None:
        self._core = core
        self._options = options
        self._audiences: dict[ClientOrigin, _Audience] = {}
        self.link_down_since_ms: dict[str, int] = {}
        """When this node learned that each replica had lost its link, by node ID."""

    def view(self, origin: ClientOrigin) -> View | None:
        return None if self._core is None else view_of(self._core, origin)

    def channels_for(self, origin: ClientOrigin) -> PubSub:
        if origin not in self._audiences:
            self._audiences[origin] = _Audience(PubSub(), self.view(origin))
        return self._audiences[origin].channels

    def flush(self) -> None:
        """Publishes what has changed since the last call."""
        if self._core is not None and self._core.management.spread.has_whole:
            self.link_down_since_ms = {
                node_id: self.link_down_since_ms.get(node_id, self._core.now_ms)
                for node_id, peer in self._core.peers.items()
                if peer.link_down
            }
        for origin, audience in list(self._audiences.items()):
            old, new = audience.view, self.view(origin)
            if new is None:
                continue
            if old is not None and new.primary.is_down and _has_switched(old, new):
                # Clients connect as soon as they get +switch-master, so wait until the new primary serves.
                continue
            audience.view = new
            if old is not None:
                for channel, message in _changes(self._options.sentinel_master_name, old, new):
                    audience.channels.publish(channel.encode(), message.encode())


def _has_switched(old: View, new: View) -> bool:
    return old.primary.address != new.primary.address


def _changes(name: str, old: View, new: View) -> Iterator[tuple[str, str]]:
    """Yields the channel and the message of each event."""
    before, after = (f"{name} {each.primary.host} {each.primary.port}" for each in (old, new))
    if new.epoch != old.epoch:
        yield "+new-epoch", str(new.epoch)
    if _has_switched(old, new):
        yield "+failover-end", f"master {before}"
        yield "+switch-master", f"{before} {new.primary.host} {new.primary.port}"
    else:
        yield from _flag_changes(old.primary, new.primary, f"master {after}")
    known = {(each.role, each.name): each for each in (*old.replicas, *old.sentinels)}
    for each in (*new.replicas, *new.sentinels):
        details = f"{each.role} {each.name} {each.host} {each.port} @ {after}"
        earlier = known.get((each.role, each.name))
        if earlier is None:
            yield f"+{each.role}", details
        yield from _flag_changes(earlier or each._replace(is_down=False, is_sick=False), each, details)


def _flag_changes(old: Instance, new: Instance, details: str) -> Iterator[tuple[str, str]]:
    if old.is_flagged != new.is_flagged:
        yield "+sdown" if new.is_flagged else "-sdown", details
    if old.has_failed != new.has_failed:
        yield "+odown" if new.has_failed else "-odown", details
