"""Delays the reply to SUBSCRIBE or PSUBSCRIBE until the other nodes know of the subscription.

A client expects the notification of every write that follows that reply, so a listener waits for all shards.
The count of PUBLISH may be late, so other subscribers wait only briefly, and only for their first
subscription. A connection that subscribes to thousands of channels would otherwise wait for each.
"""

from __future__ import annotations

from typing import Final

from starling.cluster.core.peers import Peer
from starling.cluster.node.standalone.routing.pipeline import Pipeline
from starling.cluster.node.standalone.routing.request import Procedure, Request, to_pieces
from starling.cluster.node.standalone.routing.subscription_links import MemberLink, SubscriptionLinks
from starling.cluster.session.keyspace_events import may_be_notification
from starling.cluster.session.session import NO_KEYS, Session
from starling.protocol.resp.types import Reply

COUNT_WAIT_MS: Final = 100


class Subscribing:
    """Created before the command's handler runs, whose replies it keeps. The client is subscribed at once,
    so that no PUBLISH counts it without reaching it. Its messages wait behind the replies.
    """

    def __init__(self, links: SubscriptionLinks, session: Session, name: str, argv: list[bytes]) -> None:
        self._links, self._session, self._argv = links, session, argv
        self._world, self._server = links.tunnels.world, links.tunnels.server
        is_pattern = name == "psubscribe"
        known = session.patterns if is_pattern else session.channels
        self._names = {
            (each, is_pattern)
            for each in argv[1:]
            if each not in known and may_be_notification(each, is_pattern)
        }
        self._rank = min(filter(None, map(links.lowest_rank, self._names)), default=0)
        wait_ms = min(COUNT_WAIT_MS, self._server.options.standalone_wait_ms // 2)
        self._until_ms = 0 if session.channels or session.patterns else self._world.now_ms() + wait_ms
        self._queued: dict[MemberLink, int] = {}
        self._replies: list[Reply] = []
        self._deliver, session.deliver = session.deliver, self._replies.append
        links.start()
        if self._names:
            self._server.remote_subscribers.expect_routed()

    def finish(self, pipeline: Pipeline) -> None:
        """Called after the handler."""
        self._session.deliver = self._deliver
        if not (self._rank or self._until_ms):
            for reply in self._replies:
                self._deliver(reply)
            return
        request = Request(self._argv, NO_KEYS, writes=False)
        request.procedure = self._wait(request)
        pipeline.add_unovertaken(request)

    def _wait(self, request: Request) -> Procedure:
        links, session = self._links, self._session
        links.unconfirmed[session] = self._names
        while True:
            links.update()
            late = [peer for peer in links.reachable() if not self._knows(peer)]
            sources = links.sources(self._rank) if self._rank else []
            if missing := [peer for peer in sources if not self._knows(peer)]:
                request.obstacle = links.obstacle(missing[0])
            elif self._world.now_ms() >= self._until_ms or not any(map(self._is_prompt, late)):
                links.confirm(session)
                return [piece for reply in self._replies for piece in to_pieces(reply, session.protocol)]
            yield []

    def _knows(self, peer: Peer) -> bool:
        link = self._links.links.get(peer.node_id)
        if link is None:
            return False
        return link.reported >= self._queued.setdefault(link, link.queued) and link.is_established

    def _is_prompt(self, peer: Peer) -> bool:
        """A frozen or stopped member must not delay every subscriber."""
        link, tunnels = self._links.links.get(peer.node_id), self._links.tunnels
        if link is None:
            return not (tunnels.is_gone(peer.node_id) or tunnels.is_silent(peer.node_id))
        return link.sent_ms is None or self._world.now_ms() < link.sent_ms + COUNT_WAIT_MS
