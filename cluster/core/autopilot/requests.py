"""The coordinator's side of an administrator's changes: decides each request once, however often it arrives.

A request names the revision of the settings that its member had when the client asked. It changes a setting
only if no later revision has set that setting, so neither a duplicate nor a delayed request can undo a later
one. Further rules:

- An accepted request counts as setting its value even if nothing changes, because `resume` must also beat a
  delayed `pause`. Such requests share one revision for 2 s.
- Requests that were sent in another term are ignored.
- A new coordinator does not know what the earlier revisions have set, and assumes that they set everything.
- The answer waits up to 500 ms for the members to have the new revision. Otherwise the client's next request,
  sent through another member, would name an old revision and look delayed.
"""

from __future__ import annotations

from dataclasses import asdict, replace

from starling.cluster.core.autopilot import config_rules
from starling.cluster.core.autopilot.changes import PENDING_MAX
from starling.cluster.core.autopilot.planning import refusals
from starling.cluster.core.autopilot.snapshot import Snapshot
from starling.cluster.core.coordination.polling import Polling
from starling.cluster.core.coordination.voters import Messenger
from starling.protocol.gossip.autopilot_messages import ChangeReply, ChangeRequest
from starling.protocol.gossip.autopilot_state import KEEP, Change, ChangeKind, ClusterConfig, Shape
from starling.protocol.spread import Spread
from starling.protocol.values import value

REMEMBERED_MAX = 4 * PENDING_MAX
SPREAD_MS = 500
"""How long an answer waits for the members to have its revision. The client may ask any of them next."""
SHARED_REVISION_MS = 2000
"""For this long, requests that change nothing share one revision. A new revision for each could keep the
coordinator from planning. The time is shorter than a request's timeout, so a request that its member has
given up is always older than the shared revision.
"""


@value
class _Decision:
    revision: int
    error: str = ""
    answer_by_ms: int = 0


class ChangeRequests:
    """Handles the requests of one coordinator term. Each term gets a new instance."""

    def __init__(self, messenger: Messenger, polling: Polling) -> None:
        self._messenger = messenger
        self._polling = polling
        self._waiting: dict[tuple[str, int], ChangeRequest] = {}
        self._decisions: dict[tuple[str, int], _Decision | None] = {}
        """The decisions by member and request id. None marks an outdated request. That gets no answer, so
        that its member times out with TRYAGAIN, because a ChangeReply can express only a final refusal.
        """
        self._set_at: dict[str, int] = {}
        """By setting, the revision that has last set it."""
        self._shared_until_ms = 0
        self._unknown_up_to = polling.record.config.revision
        """The revisions up to this one may have set anything."""

    def receive(self, request: ChangeRequest) -> bool:
        """Returns whether the request is queued. One from an earlier term is not, because that term's
        coordinator may already have refused it.
        """
        if request.term != self._polling.term or len(self._waiting) >= PENDING_MAX:
            return False
        if request.revision >= self._polling.next_revision:
            return False  # After a takeover, the member has yet to report that revision.
        self._waiting.setdefault((request.sender, request.request_id), request)
        return True

    def config_changed(self, before: ClusterConfig, after: ClusterConfig) -> None:
        """Notes which settings an agreed revision has set. The revision may come from the members' directives
        instead of a request, and may skip revisions that were lost in a takeover.
        """
        if after.revision > before.revision + 1 or len(self._set_at) > REMEMBERED_MAX:
            self._unknown_up_to = after.revision - 1
            self._set_at = {name: at for name, at in self._set_at.items() if at == after.revision}
        for name, count in asdict(after.shape).items():
            if before.shape.shards and count != getattr(before.shape, name):
                self._set_at[name] = after.revision

    def next_config(
        self, snapshot: Snapshot, directives: list[Shape], now_ms: int
    ) -> tuple[ClusterConfig, Spread]:
        """Answers the decided requests, and returns the settings and the spread databases after the next one
        that is accepted.

        The caller must have those agreed before it calls again.
        """
        for key, request in list(self._waiting.items()):
            if key not in self._decisions:
                if len(self._decisions) >= REMEMBERED_MAX:
                    del self._decisions[next(iter(self._decisions))]
                self._decisions[key], config = self._decide(request, snapshot, directives, now_ms)
                if config != snapshot.config:
                    return config, request.change.spread or snapshot.spread
            if (decision := self._decisions[key]) is not None:
                if now_ms < decision.answer_by_ms and not self._polling.has_spread(decision.revision):
                    continue
                reply = ChangeReply(
                    *self._messenger.header(), request.request_id, decision.revision, decision.error
                )
                self._messenger.send(request.sender, reply)
            del self._waiting[key]
        return snapshot.config, snapshot.spread

    def _decide(
        self, request: ChangeRequest, snapshot: Snapshot, directives: list[Shape], now_ms: int
    ) -> tuple[_Decision | None, ClusterConfig]:
        config, settings = snapshot.config, _settings(request.change)
        change = config_rules.completed(request.change, config)
        wanted = config_rules.with_change(config, request.change, directives)
        is_checked = wanted != config or change.spread is not None
        if is_checked and (error := refusals.why_refused(snapshot, change)):
            return _Decision(config.revision, error), config
        revision = self._polling.next_revision
        if wanted != config or change.spread not in (None, snapshot.spread):
            if request.revision < max(self._set_at.get(each, self._unknown_up_to) for each in settings):
                return None, config
        elif now_ms < self._shared_until_ms:
            revision = config.revision
        else:
            self._shared_until_ms = now_ms + SHARED_REVISION_MS
        self._set_at.update(dict.fromkeys(settings, revision))
        return _Decision(revision, answer_by_ms=now_ms + SPREAD_MS), replace(wanted, revision=revision)


def _settings(change: Change) -> list[str]:
    """Returns what a change sets: parts of the shape, whether a node is drained, or the pause."""
    if change.kind is ChangeKind.SHAPE:
        parts = [name for name, count in asdict(change.shape).items() if count != KEEP]
        return parts if change.spread is None else [*parts, "spread"]
    return [change.node_id if change.kind in (ChangeKind.DRAIN, ChangeKind.UNDRAIN) else "paused"]
