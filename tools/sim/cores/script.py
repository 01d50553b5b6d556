"""The script language of tests/scenarios/*.txt, which the fault search also generates.

A script consists of blocks separated by blank lines. A block has one or more commands, a line of dashes, and
the expected output:

    kill n1
    run 3000
    ----
    n4 Failover election won: I'm the new master.

A `#` starts a comment, on its own line or after a command. The output consists of the nodes' log lines (level
"notice" and up, with names in place of node ids), the replies to `order`, and the output of the inspection
commands. script_args.py defines the valid range of each argument.

Setup and time:

    cluster [seed=1] [timeout=1000] [latency=1] [jitter=1] [loss=0.0] [fast-failover=no]
                                 start over with an empty cluster (optional if the defaults fit)
    form PRIMARIES REPLICAS      form a cluster with MEET, with REPLICAS per primary
    load NODES PRIMARIES         create an already formed cluster
    new NAME...                  start nodes that have not joined the cluster
    run MS                       advance time
    settle [MS]                  run until all running nodes agree, for at most MS

Administration:

    order NAME ARGS...           run a CLUSTER subcommand, with names in place of node ids
    reshard SLOT NAME [COUNT]    move an empty slot to NAME as redis-cli does, stopping after COUNT commands
    migrate SLOTS NAME [STEP]    start an atomic migration of SLOTS (such as 0-9,20) to the shard of NAME, and
                                 run until a side reaches the phase STEP or the target has `claimed`
    cancel NAME                  cancel the node's atomic migrations
    offset NAME N                set the node's replication offset
    set OPTION VALUE             run CONFIG SET on all running nodes
    name NAME HOSTNAME           set cluster-announce-hostname, which resolves to the node's current address

Self-managing clusters:

    manage SHARDS REPLICAS SEED...
                                 give the nodes that start from now on these directives, with a
                                 cluster-settle-ms of 1000 and a cluster-replace-after-ms of 5000
    zones COUNT                  place the nodes that start from now on in so many zones, in turn
    scale NAME SHARDS REPLICAS [NODES]
                                 ask a node for another shape; n1 has the ordinal 0
    drain NAME OTHER             ask a node to drain OTHER
    stabilize [MS]               run until all running nodes report a stable cluster, for at most MS
    status NAME                  print the node's autopilot state, its members and the reason for a wait

Node faults:

    kill NAME                    kill -9
    power-cut NAME               kill the node and lose its unsynced writes
    wipe NAME                    kill the node and erase its disk
    restart NAME                 restart the node from its disk
    move NAME HOST               restart the node at another IP address
    rejoin NAME OTHER            restart a wiped node and make it MEET another
    stop NAME, resume NAME       SIGSTOP and SIGCONT
    drift NAME RATE              set the speed of the node's clock
    slow NAME MS                 set the duration of the node's fsync

Network faults:

    split NAMES | NAMES          partition the network
    cut NAME NAME                block traffic in one direction
    flap NAME NAME MS            toggle a link between up and down every MS
    filter NAMES                 block these nodes' datagrams, but not TCP
    heal                         undo split, cut, flap and filter
    weather [latency=] [jitter=] [loss=] [duplication=] [reordering=]
                                 change the quality of all links

Inspection:

    show                         print each running node's role, slots, config epoch and cluster state
    view NAME                    print the flags and link state that the node has for each peer
    serve SLOT                   print the nodes that would serve the slot
    migrations [MS]              print each running node's atomic migrations, after waiting at most MS for
                                 all to end
    quiet                        discard the block's output so far
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import fields
from functools import partialmethod
from itertools import groupby, takewhile

from starling.cluster.core import admin_commands, nodes_format
from starling.cluster.core.core import Settings
from starling.cluster.core.data.migration_commands import AbortMigration
from starling.cluster.core.data.migration_records import slots_text
from starling.cluster.spec.option_kinds import OptionError
from starling.cluster.spec.options import DIRECTIVES
from starling.protocol.gossip import slotset
from starling.protocol.gossip.autopilot_state import Change, ChangeKind, Shape
from starling.tools.sim.cores import script_args as parse
from starling.tools.sim.cores.cluster import CoreCluster
from starling.tools.sim.cores.managed import is_stable
from starling.tools.sim.cores.network import LinkConditions
from starling.tools.sim.cores.nodes import SimNode
from starling.tools.sim.cores.script_args import NodeName, ScriptError

_FORMED_MAX = 200
"""The largest cluster that the script command `form` creates. Its run time is quadratic in the number of
nodes.
"""
_MIGRATION_MS = 1000
"""How long `migrate` waits for a step."""
_DASHES = "----"


class NotSettled(Exception):
    """The running nodes did not converge in time. The message lists the groups that disagree."""


def slots_in(args: list[str]) -> tuple[int, ...]:
    """Parses slot numbers and ranges, such as 5 or 0-99."""
    slots: list[int] = []
    for arg in args:
        first, dash, last = arg.partition("-")
        run = range(parse.slot(first), parse.slot(last if dash else first) + 1)
        if not run:
            raise ScriptError(f"'{arg}' is not a valid slot range")
        slots += run
    return tuple(slots)


def _keys_in(args: list[str]) -> int:
    """Parses the optional key count that ends a scripted SETSLOT NODE, REPLICATE or RESET. It defaults to 0.

    Those commands depend on whether the node holds keys, and simulated nodes have none, so the script states
    a number.
    """
    if len(args) > 1:
        raise ScriptError(f"unexpected argument '{args[1]}'")
    return sum(map(parse.count, args))


def parse_admin_command(
    args: list[str], meet: Callable[[str], admin_commands.Meet]
) -> admin_commands.AdminCommand:
    """Parses a CLUSTER subcommand from a simulator script into a command object. Raises ScriptError if it is
    invalid.

    Scripts give MEET a node id instead of an address, so the `meet` callback builds that command from the id.
    """
    match args:
        case ["meet", node_id]:
            return meet(node_id)
        case ["forget", node_id]:
            return admin_commands.Forget(node_id)
        case ["addslots", _, *_]:
            return admin_commands.AddSlots(slots_in(args[1:]))
        case ["delslots", _, *_]:
            return admin_commands.DelSlots(slots_in(args[1:]))
        case ["flushslots"]:
            return admin_commands.FlushSlots()
        case ["setslot", slot, "migrating", node_id]:
            return admin_commands.SetSlotMigrating(slots_in([slot]), node_id)
        case ["setslot", slot, "importing", node_id]:
            return admin_commands.SetSlotImporting(slots_in([slot]), node_id)
        case ["setslot", slot, "stable"]:
            return admin_commands.SetSlotStable(slots_in([slot]))
        case ["setslot", slot, "node", node_id, *keys]:
            slots = slots_in([slot])
            return admin_commands.SetSlotNode(slots, node_id, slots if _keys_in(keys) else ())
        case ["replicate", node_id, *keys]:
            return admin_commands.Replicate(node_id, _keys_in(keys))
        case ["failover"]:
            return admin_commands.FailoverCommand("")
        case ["failover", "force" | "takeover" as mode]:
            return admin_commands.FailoverCommand(mode.upper())
        case ["reset", "hard" | "soft" as kind, *keys]:
            return admin_commands.Reset(kind == "hard", _keys_in(keys))
        case ["bumpepoch"]:
            return admin_commands.BumpEpoch()
        case ["set-config-epoch", epoch]:
            return admin_commands.SetConfigEpoch(parse.count(epoch))
        case _:
            raise ScriptError(f"unknown CLUSTER subcommand: {' '.join(args)}")


class Script:
    """The interpreter for simulator scripts: executes commands such as `kill n1` and collects their output.

    The `prepare` callback gets each new simulated cluster before it runs, so that it can attach invariant
    checks.
    """

    def __init__(self, prepare: Callable[[CoreCluster], object] = lambda _: None) -> None:
        self._prepare = prepare
        self.printed: list[str] = []
        """The output lines of the most recent run() call, even if that call failed midway."""
        self._log: list[str] = []
        self.do_cluster()

    def run(self, commands: Iterable[str]) -> list[str]:
        """Executes script commands and returns their output lines. Raises ScriptError for an invalid
        command.
        """
        self.printed = []
        for command in commands:
            name, *args = command.split()
            run: Callable[..., None] | None = getattr(self, f"do_{name.replace('-', '_')}", None)
            if run is None:
                raise ScriptError(f"unknown command: {name}")
            try:
                run(*parse.bind_args(run, args, self._known).args)
            except ScriptError as error:
                raise ScriptError(f"{name}: {error}") from error
            finally:
                self._take_log()
        return self.printed

    def _known(self, name: str) -> str:
        if name not in self.cluster.nodes:
            raise ScriptError(f"no such node: {name}")
        return name

    def _print(self, line: str) -> None:
        self._take_log()
        self.printed.append(self._named(line))

    def _take_log(self) -> None:
        log, self._log[:] = self._log[:], []
        self.printed += [self._named(line) for line in log]

    def _named(self, line: str) -> str:
        for node_id in self.cluster.by_id:
            line = line.replace(node_id, self.cluster.name_of(node_id))
        return line.rstrip()

    # Setup and time

    def do_cluster(self, *parts: parse.ClusterPart) -> None:
        values = {"seed": 1, "timeout": 1000, "latency": 1, "jitter": 1, "loss": 0, **dict(parts)}
        self.cluster = CoreCluster(
            int(values["seed"]),
            settings=Settings(
                node_timeout_ms=int(values["timeout"]), fast_failover=bool(values.get("fast-failover"))
            ),
            conditions=LinkConditions(
                int(values["latency"] * 1000), int(values["jitter"] * 1000), values["loss"]
            ),
        )
        self.cluster.trace = self._log
        self._prepare(self.cluster)

    def do_form(self, primaries: parse.Primaries, replicas: parse.Replicas) -> None:
        self._require_empty()
        if primaries * (1 + replicas) > _FORMED_MAX:
            raise ScriptError(f"more than {_FORMED_MAX} nodes take too long to form; use load instead")
        self.cluster.form(primaries, replicas)
        self.cluster.run(500)

    def do_load(self, nodes: parse.Nodes, primaries: parse.Primaries) -> None:
        self._require_empty()
        if primaries > nodes:
            raise ScriptError(f"{primaries} of {nodes} nodes cannot be primaries")
        self.cluster.load(nodes, primaries)
        self.cluster.run(1500)

    def _require_empty(self) -> None:
        if self.cluster.nodes:
            raise ScriptError("the cluster already has nodes; use cluster to start over")

    def do_new(self, name: parse.NewNode, *more: parse.NewNode) -> None:
        for each in (name, *more):
            if each in self.cluster.nodes:
                raise ScriptError(f"node {each} already exists")
            self.cluster.add(each)

    def do_run(self, duration_ms: parse.RunMs) -> None:
        self.cluster.run(duration_ms)

    def do_settle(self, limit_ms: parse.RunMs = 10_000) -> None:
        if self.cluster.run_until(self.cluster.agree, limit_ms) is None:
            raise NotSettled(f"no agreement within {limit_ms} ms on {self._describe_disagreement()}")
        self._print("all agree")

    def _describe_disagreement(self) -> str:
        views: dict[object, list[str]] = {}
        owners: dict[object, list[str]] = {}
        for node in self.cluster.running():
            views.setdefault(node.core.members.view_hash, []).append(node.name)
            owners.setdefault(node.owners, []).append(node.name)
        what, groups = ("the views", views) if len(views) > 1 else ("slot ownership", owners)
        return f"{what}: {' | '.join(' '.join(names) for names in groups.values())}"

    def do_offset(self, name: NodeName, offset: parse.Count) -> None:
        self.cluster.set_offset(name, offset)

    def do_set(self, option: str, value: str) -> None:
        short = option.removeprefix("cluster-")
        directive, setting = DIRECTIVES.get(f"cluster-{short}"), short.replace("-", "_")
        if directive is None or setting not in {each.name for each in fields(Settings)}:
            raise ScriptError(f"no such option: {option}")
        try:
            chosen = directive.parse([value])
        except OptionError as error:
            raise ScriptError(f"{option} {value}: {error}") from error
        for node in self.cluster.running():
            self.cluster.configure(node.name, setting, chosen)

    def do_quiet(self) -> None:
        self._log.clear()
        self.printed.clear()

    # Self-managing clusters

    def do_manage(
        self, shards: parse.Shards, replicas: parse.ShapeReplicas, seed: parse.NewNode, *more: parse.NewNode
    ) -> None:
        self.cluster.manage(Shape(shards, replicas), (seed, *more))
        self.cluster.settings.settle_ms, self.cluster.settings.replace_after_ms = 1000, 5000

    def do_zones(self, count: parse.Nodes) -> None:
        self.cluster.zones = count

    def do_scale(
        self, name: NodeName, shards: parse.Shards, replicas: parse.ShapeReplicas, nodes: parse.Nodes = 0
    ) -> None:
        self._change(name, Change(ChangeKind.SHAPE, Shape(shards, replicas, nodes)))

    def do_drain(self, name: NodeName, other: NodeName) -> None:
        self._change(name, Change(ChangeKind.DRAIN, node_id=self.cluster.id(other)))

    def _change(self, name: str, change: Change) -> None:
        reply = self.cluster.autopilot.change(self.cluster.nodes[name], change)
        self._print(f"{name}: {reply}")

    def do_stabilize(self, limit_ms: parse.RunMs = 60_000) -> None:
        cluster = self.cluster
        if (
            cluster.run_until(lambda: all(map(is_stable, cluster.running())) and cluster.agree(), limit_ms)
            is None
        ):
            states = {
                f"{it.core.autopilot.state} {it.core.autopilot.reason}".strip() for it in cluster.running()
            }
            raise NotSettled(f"not stable within {limit_ms} ms: {' | '.join(sorted(states))}")

    def do_status(self, name: NodeName) -> None:
        core = self.cluster.core(name)
        replicas = sum(peer.is_replica for peer in core.peers.values())
        counts = (
            f"shards {len(core.members.primary_ids)}, replicas {replicas}, members {len(core.members.ids)}"
        )
        self._print(
            f"{name}: {'; '.join(filter(None, (core.autopilot.state, counts, core.autopilot.reason)))}"
        )

    # Node faults

    def _on_node(self, fault: Callable[[CoreCluster, str], object], name: NodeName) -> None:
        fault(self.cluster, name)

    do_kill = partialmethod(_on_node, CoreCluster.kill)
    do_power_cut = partialmethod(_on_node, CoreCluster.power_cut)
    do_wipe = partialmethod(_on_node, CoreCluster.wipe)
    do_restart = partialmethod(_on_node, CoreCluster.restart)
    do_stop = partialmethod(_on_node, CoreCluster.stop)
    do_resume = partialmethod(_on_node, CoreCluster.resume)

    def do_move(self, name: NodeName, host: parse.Host) -> None:
        self.cluster.restart(name, host=host)

    def do_rejoin(self, name: NodeName, other: NodeName) -> None:
        self.cluster.restart(name)
        self.cluster.meet(name, other)

    def do_name(self, name: NodeName, hostname: parse.Hostname) -> None:
        self.cluster.set_hostname(name, hostname)

    def do_drift(self, name: NodeName, rate: parse.Rate) -> None:
        self.cluster.nodes[name].drift(rate, self.cluster.now_us)

    def do_slow(self, name: NodeName, fsync_ms: parse.FsyncMs) -> None:
        self.cluster.nodes[name].fsync_us = fsync_ms * 1000

    # Network faults

    def do_split(self, *args: str) -> None:
        sides = [side.split() for side in " ".join(args).split("|")]
        named = [self._known(name) for side in sides for name in side]
        if not all(sides):
            raise ScriptError("each side needs at least one node")
        if len(set(named)) < len(named):
            raise ScriptError("a node is listed twice")
        self.cluster.split(*sides)

    def do_cut(self, source: NodeName, target: NodeName) -> None:
        self.cluster.cut(source, target)

    def do_flap(self, one: NodeName, other: NodeName, period_ms: parse.PeriodMs) -> None:
        self.cluster.network.flap(one, other, period_ms)

    def do_filter(self, *names: NodeName) -> None:
        self.cluster.network.filter(names)

    def do_heal(self) -> None:
        self.cluster.heal()

    def do_weather(self, *parts: parse.WeatherPart) -> None:
        conditions = self.cluster.network.conditions
        for name, value in parts:
            if name in ("latency", "jitter"):
                setattr(conditions, f"{name}_us", int(value * 1000))
            else:
                setattr(conditions, name, value)

    # Admin commands

    def do_order(self, name: NodeName, *args: str) -> None:
        named = [self.cluster.id(arg) if arg in self.cluster.nodes else arg for arg in args]
        command = parse_admin_command(named, self._meet)
        if not self.cluster.nodes[name].is_running:
            self._print(f"{name}: is not running")
        elif (reply := self._run_admin(name, command)) is not None:
            self._print(f"{name}: {reply}")

    def do_reshard(self, slot: parse.Slot, name: NodeName, count: parse.Count = 1000) -> None:
        target = self.cluster.nodes[name]
        owners = [node for node in self.cluster.running() if node.core.me.owned >> slot & 1]
        if not target.is_running or not owners or target in owners:
            return
        source = max(owners, key=lambda node: node.core.me.config_epoch)
        others = [node for node in self.cluster.running() if node not in (target, source)]
        assign_slot = admin_commands.SetSlotNode((slot,), self.cluster.id(name))
        steps: list[tuple[SimNode, admin_commands.AdminCommand]] = [
            (target, admin_commands.SetSlotImporting((slot,), self.cluster.id(source.name))),
            (source, admin_commands.SetSlotMigrating((slot,), self.cluster.id(name))),
            *((node, assign_slot) for node in (target, source, *others) if not node.core.me.is_replica),
        ]
        for node, command in steps[:count]:
            if self._run_admin(node.name, command) is None:
                return

    def do_migrate(self, ranges: str, name: NodeName, step: parse.MigrationStep = "") -> None:
        cluster, slots = self.cluster, slotset.from_slots(slots_in(ranges.split(",")))
        primary = cluster.core(name).members.my_primary()
        target = cluster.nodes[cluster.by_id[primary.node_id].name if primary is not None else name]
        owners = [node for node in cluster.running() if node.core.me.owned & slots]
        if not target.is_running or not owners or target in owners:
            return
        source = max(owners, key=lambda node: node.core.me.config_epoch)
        try:
            key = cluster.migrations.start(source, target, slots)
        except admin_commands.CommandRefused as refused:
            self._print(str(refused))
            return

        def has_reached_step() -> bool:
            records = [node.core.slot_map.own_migrations.get(key) for node in (source, target)]
            is_claimed = step == "claimed" and bool(target.core.me.owned & slots)
            return is_claimed or not any(records) or any(each and each.phase == step for each in records)

        if step:
            cluster.run_until(has_reached_step, _MIGRATION_MS)

    def do_cancel(self, name: NodeName) -> None:
        for key in list(self.cluster.core(name).slot_map.own_migrations):
            self._run_admin(name, AbortMigration(key, "cancelled"))

    def _run_admin(self, name: str, command: admin_commands.AdminCommand) -> str | None:
        """Returns the node's reply, or prints its refusal and returns None."""
        try:
            return self.cluster.run_admin(name, command)
        except admin_commands.CommandRefused as refused:
            self._print(f"{name}: {refused}")
            return None

    def _meet(self, node_id: str) -> admin_commands.Meet:
        if node_id not in self.cluster.by_id:
            raise ScriptError(f"no such node: {node_id}")
        address = self.cluster.by_id[node_id].address
        return admin_commands.Meet(address.host, 7000, address.port)

    # Inspection

    def do_show(self) -> None:
        for node in self.cluster.running():
            self._print(f"{node.name} {self._describe(node)}")

    def _describe(self, node: SimNode) -> str:
        core = node.core
        state = "ok" if core.is_ok else "fail"
        if core.me.is_replica:
            return f"replica of {core.me.primary_id}, {state}"
        ranges = slotset.ranges_text(core.queries.slot_ranges(core.me.node_id), ",")
        return f"primary of {ranges or 'nothing'} at {core.me.config_epoch}, {state}"

    def do_view(self, name: NodeName) -> None:
        core = self.cluster.core(name)
        seen = {self.cluster.name_of(peer.node_id): peer for peer in core.peers.values()}
        for other, peer in sorted(seen.items()):
            flags = nodes_format.flags_text(core.members, peer)
            self._print(f"{other} {flags} {nodes_format.link_state(core.members, peer)}")

    def do_migrations(self, limit_ms: parse.RunMs = 0) -> None:
        if limit_ms:
            self.cluster.run_until(
                lambda: not any(it.core.slot_map.migrations for it in self.cluster.running()), limit_ms
            )
        records = [
            (node, each) for node in self.cluster.running() for each in node.core.slot_map.migrations.values()
        ]
        for node, record in records:
            self._print(f"{node.name} {record.phase} {slots_text(record.slots)} with {record.peer_id}")
        if not records:
            self._print("no migrations")

    def do_serve(self, slot: parse.Slot) -> None:
        self._print(" ".join(self.cluster.servers(slot)) or "nobody")


class Line(str):
    """A line of text with its line number in the file."""

    number: int

    def __new__(cls, text: str, number: int) -> Line:
        line = super().__new__(cls, text)
        line.number = number
        return line


def _split_blocks(text: str) -> Iterator[tuple[list[Line], list[Line]]]:
    """Splits a script at blank lines, and yields each block as two lists: the lines above its `----`
    separator (commands) and those below it (expected output).
    """
    lines = [Line(line.rstrip(), number) for number, line in enumerate(text.split("\n"), 1)]
    for has_text, group in groupby(lines, key=bool):
        if has_text:
            block = list(group)
            above = list(takewhile(lambda line: line != _DASHES, block))
            yield above, block[len(above) + 1 :]


def _commands(lines: list[Line]) -> list[Line]:
    bare = [Line(re.sub(r"(^|\s)#.*", "", line).strip(), line.number) for line in lines]
    return [line for line in bare if line]


def blocks(text: str) -> list[tuple[list[Line], list[str]]]:
    """Parses a simulator script. Returns (commands, expected output) for each block between blank lines."""
    found = []
    for above, below in _split_blocks(text):
        commands, expected = _commands(above), [str(line) for line in below if not line.startswith("#")]
        if commands or expected:
            found.append((commands, expected))
    return found


def rewritten(text: str) -> str:
    """Runs a script and returns its text with the expected output replaced by the actual output."""
    script = Script()
    made = []
    for above, _ in _split_blocks(text):
        commands = _commands(above)
        made.append("\n".join([*above, _DASHES, *script.run(commands)] if commands else above))
    return "\n\n".join(made) + "\n"
