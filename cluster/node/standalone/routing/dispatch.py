"""Decides where a request goes that has passed the entry node's checks."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import Final

from starling.cluster.core.core import Core
from starling.cluster.engine.command_table import CommandEntry, is_custom
from starling.cluster.engine.routed import session_fields
from starling.cluster.node.standalone.routing import broadcast, client_commands, scripts
from starling.cluster.node.standalone.routing.hot_keys import HOTKEYS, hot_keys
from starling.cluster.node.standalone.routing.info import info
from starling.cluster.node.standalone.routing.keyspace import ON_ALL_KEYS
from starling.cluster.node.standalone.routing.pipeline import Pipeline
from starling.cluster.node.standalone.routing.refusals import refusal
from starling.cluster.node.standalone.routing.replica_reads import first_node_id, write_refusal
from starling.cluster.node.standalone.routing.request import Options, Procedure, Request, compound
from starling.cluster.node.standalone.routing.splitting import run_split
from starling.cluster.node.standalone.routing.subscribing import Subscribing
from starling.cluster.node.standalone.routing.subscription_links import SubscriptionLinks
from starling.cluster.node.standalone.routing.survey import Survey
from starling.cluster.node.standalone.routing.transactions import Queue, Transactions
from starling.cluster.node.standalone.routing.waits import Waits
from starling.cluster.session.session import NO_KEYS, SEVERAL_SLOTS, Session
from starling.cluster.session.waits import Wait, WaitReason
from starling.cluster.spec.uncertain import ends_connection
from starling.protocol.gossip.capabilities import GROWTH
from starling.protocol.resp.types import ErrorReply
from starling.protocol.spread import HOME_SLOT

FOR_SHARD: Final = Wait(WaitReason.SHARD)
_CHANGE_SESSION: Final = ("auth", "hello", "reset", "client|")
_TIMEOUT_INDEX: Final = {"blmpop": 1, "bzmpop": 1, "blmovem": 5}
_ISOLATED: Final = ErrorReply(
    b"MASTERDOWN This node cannot reach a majority of the primaries, so its passwords may be outdated"
)
_OLD_OWNER: Final = ErrorReply(
    b"ERR Client tracking on standalone-port needs a newer release than 2.0 on all shards"
)


def has_old_owner(core: Core) -> bool:
    """Whether a shard is known to run release 2.0, which tracks nothing for an entry node."""
    known = (each for each in core.members.primaries if each.owned and each.capabilities is not None)
    return any(each is not core.me and not each.supports(GROWTH) for each in known)


class Dispatcher:
    """The `Router` of one client's session. It is called only while the client's pipeline is empty."""

    def __init__(
        self,
        links: SubscriptionLinks,
        ordinary: dict[bytes, CommandEntry],
        session: Session,
        pipeline: Pipeline,
    ) -> None:
        self._links = links
        self._tunnels = tunnels = links.tunnels
        self._subscribing: Subscribing | None = None
        self._ordinary = ordinary
        self._session = session
        self._pipeline = pipeline
        self._survey = Survey(tunnels, pipeline)
        self._waits = Waits(self._survey, pipeline)
        self._transactions = Transactions(self._survey, session, pipeline)
        self._blocks = False

    def refusal(self, entry: CommandEntry, argv: list[bytes]) -> ErrorReply | None:
        is_login = entry.name == "auth" or (entry.name == "hello" and len(argv) > 4)
        if is_login and not self._tunnels.core.voters.let_me_serve():
            return _ISOLATED
        if entry.name == "client|tracking" and argv[2].lower() == b"on" and has_old_owner(self._tunnels.core):
            return _OLD_OWNER
        return write_refusal(self._tunnels.core, self._session, entry) or refusal(
            entry, argv, self._tunnels.server, self._session
        )

    def forward(self, entry: CommandEntry, argv: list[bytes], queued: Queue) -> bool:
        session = self._session
        self._pipeline.begin()
        if entry.name in ("subscribe", "psubscribe"):
            self._subscribing = Subscribing(self._links, session, entry.name, argv)
            return False
        if self._goes_home(entry):
            session.slot = HOME_SLOT
        procedure = self._procedure(entry, argv, queued)
        request = self._single(entry, argv) if procedure is None else compound(procedure, argv)
        if request is None:
            return False
        request.is_silent = session.skips or not session.replies_on
        request.ends_connection = ends_connection(entry.name, argv)
        request.size_bytes = session.queued_bytes
        self._pipeline.add(request)
        is_ordinary = argv[0] in self._ordinary and session.slot != NO_KEYS
        self._pipeline.is_draining = not is_ordinary or request.procedure is not None
        return True

    def _goes_home(self, entry: CommandEntry) -> bool:
        """Returns whether a request is about whole databases."""
        server = self._tunnels.server
        if entry.name == "publish":  # After a shrink, the primary has the subscribers of new connections.
            return not server.is_sharded
        if entry.is_search or entry.name == "swapdb":
            return not server.is_spread(0) if entry.is_search else server.spread.has_whole
        if server.is_spread(self._session.database) or entry.name == "flushall" or "pubsub" in entry.flags:
            return False
        return entry.is_keyed or entry.spans_slots or entry.name in ON_ALL_KEYS or is_custom(entry.spec)

    def after_request(self) -> None:
        """Passes on to the other nodes what a request has changed in the session."""
        if self._subscribing is not None:
            subscribing, self._subscribing = self._subscribing, None
            subscribing.finish(self._pipeline)
        self._transactions.release_watches()
        if self._blocks:
            self._blocks, self._session.waiting = False, FOR_SHARD
        if self._session.last_command == "select":
            self._pipeline.database_changed()
        name = self._session.last_command
        if name.startswith(_CHANGE_SESSION) and name != "client|caching" and self._session.authenticated:
            for stream in self._pipeline.streams.values():
                stream.resume(session_fields(self._tunnels.server, self._session))
                stream.flush()

    def _procedure(self, entry: CommandEntry, argv: list[bytes], queued: Queue) -> Procedure | None:
        name, session = entry.name, self._session
        if session.queue is not None:
            runs = name == "exec" and not (session.queue_failed or session.watch_broken)
            return self._transactions.execute(argv, queued) if runs else None
        if name == "watch":
            return self._transactions.watch(argv, session.slot)
        if name in ("wait", "waitaof"):
            self._blocks = True
            return self._waits.run(name, argv)
        if name == "client|list":
            return client_commands.list_clients(self._survey, session, argv)
        if name == "client|kill":
            return client_commands.kill_clients(self._survey, session, argv)
        if name == "script|exists":
            return scripts.exists(self._survey, argv)
        return self._on_several_nodes(name, argv) if session.slot == NO_KEYS else None

    def _on_several_nodes(self, name: str, argv: list[bytes]) -> Procedure | None:
        tunnels = self._tunnels
        if name in ON_ALL_KEYS:
            return ON_ALL_KEYS[name](tunnels, argv)
        if name in broadcast.ON_ALL_NODES:
            return broadcast.on_all_nodes(self._survey, name, argv)
        if name in HOTKEYS:
            return hot_keys(self._survey, name, argv, self._session.protocol)
        if name == "role" and self._session.origin.by_replica_port:
            return None
        if name == "info":
            return info(self._survey, self._session, argv)
        if name in broadcast.ON_ANY_PRIMARY:
            return broadcast.on_any_primary(self._survey, argv)
        if name in broadcast.ON_ALL_PRIMARIES:
            return broadcast.on_all_primaries(tunnels, argv, broadcast.ON_ALL_PRIMARIES[name])
        return None

    def _single(self, entry: CommandEntry, argv: list[bytes]) -> Request | None:
        """Returns None for a command that the entry node runs itself."""
        session = self._session
        if session.queue is not None or entry.name == "sunsubscribe":
            return None
        if not (entry.is_keyed or session.slot == HOME_SLOT or entry.name.startswith("function|")):
            return None
        if entry.is_keyed and entry.first_arg_index == 1 and entry.flags.isdisjoint(("blocking", "pubsub")):
            self._ordinary[argv[0].lower()] = self._ordinary[argv[0].upper()] = entry
        if session.slot == SEVERAL_SLOTS:
            return compound(run_split(entry, argv, self._pipeline.owner_ids()), argv)
        request = Request(argv, session.slot, entry.may_replicate)
        if session.readonly and session.slot != NO_KEYS:
            request.node_id = first_node_id(self._tunnels.server, session)
        if entry.runs_scripts:
            if not scripts.attach_script(self._tunnels.server, request, entry, argv):
                return compound(scripts.fetch_and_run(self._survey, request), argv)
        elif "blocking" in entry.flags and (index := _timeout_index(entry.name, argv)):
            self._blocks, request.options = True, Options()
            unit_ms, now_ms = 1 if entry.name.startswith("xread") else 1000, self._tunnels.world.now_ms()
            request.options.before_resend = partial(self._shorten, argv, index, argv[index], unit_ms, now_ms)
        return request

    def _shorten(self, argv: list[bytes], index: int, timeout: bytes, unit_ms: int, since_ms: int) -> None:
        """Replaces a timeout with what is left of it. The owner reports an invalid one."""
        with suppress(ValueError, OverflowError):
            total_ms = int(timeout) if unit_ms == 1 else round(float(timeout) * unit_ms)
            if total_ms > 0 and timeout.replace(b".", b"").isdigit():
                left_ms = max(1, since_ms + total_ms - self._tunnels.world.now_ms())
                argv[index] = b"%d" % left_ms if unit_ms == 1 else b"%d.%03d" % divmod(left_ms, unit_ms)


def _timeout_index(name: str, argv: list[bytes]) -> int:
    """Returns the position of a blocking command's timeout, or 0 if it has none."""
    if not name.startswith("xread"):
        return _TIMEOUT_INDEX.get(name, len(argv) - 1)
    index = 1
    while index + 1 < len(argv) and (option := argv[index].lower()) != b"streams":
        if option == b"block":
            return index + 1
        index += 3 if option == b"group" else 1
    return 0
