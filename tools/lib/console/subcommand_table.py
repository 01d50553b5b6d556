"""The subcommands of `starling`. This table lets it list them, and find one, without importing the others."""

from typing import NamedTuple


class Subcommand(NamedTuple):
    name: str
    module: str | None
    """The module under starling.tools whose `app` declares it. tools/cli.py starts `node` itself."""
    summary: str
    """Its line in `starling --help`, which must fit into 80 columns."""


_ADMIN = "admin.subcommands"
_AUTOPILOT = "admin.autopilot_subcommands"
_SETTINGS = "admin.settings_subcommands"

GROUPS = {
    "Run": (
        Subcommand("node", None, "Run one node, with the same arguments as redis-server."),
        Subcommand("up", "up.subcommands", "Start a cluster on this machine."),
        Subcommand("down", "up.subcommands", "Stop a cluster that was started with `starling up`."),
    ),
    "Monitor": (
        Subcommand("status", _AUTOPILOT, "Show a cluster's members, autopilot and problems."),
        Subcommand("check", _ADMIN, "List a cluster's problems, each with its remedy."),
        Subcommand("info", _ADMIN, "Count the keys, slots and replicas of each primary."),
        Subcommand("events", _ADMIN, "Show failures, elections and slot moves."),
        Subcommand("hot", _ADMIN, "Show the hottest slots, and the hottest and largest keys."),
        Subcommand("check-sharding", _ADMIN, "List the requests that shards would refuse."),
        Subcommand("top", "top.subcommands", "Show a cluster live in the terminal."),
        Subcommand("dashboard", "dashboard.subcommands", "Show a cluster live in the browser."),
    ),
    "Change a self-managing cluster": (
        Subcommand("scale", _AUTOPILOT, "Change the number of shards or replicas."),
        Subcommand("drain", _AUTOPILOT, "Take a node out of its shard, so that it can be stopped."),
        Subcommand("pause", _AUTOPILOT, "Pause automatic repairs, reshaping and balancing."),
        Subcommand("resume", _AUTOPILOT, "Let a paused cluster continue."),
    ),
    "Change a cluster by hand": (
        Subcommand("create", _ADMIN, "Create a cluster from empty nodes."),
        Subcommand("add-node", _ADMIN, "Add an empty node as a primary or a replica."),
        Subcommand("del-node", _ADMIN, "Remove a node that owns no slots, and reset it."),
        Subcommand("reshard", _ADMIN, "Move slots and their keys to a primary."),
        Subcommand("rebalance", _ADMIN, "Spread the slots, keys, memory or load over the primaries."),
        Subcommand("failover", _ADMIN, "Promote a replica to primary."),
        Subcommand("fix", _ADMIN, "Repair interrupted migrations and slots without an owner."),
    ),
    "Configure": (
        Subcommand("config", _SETTINGS, "Change and compare the directives of all nodes."),
        Subcommand("acl", _SETTINGS, "Change and list the ACL users of all nodes."),
        Subcommand("function", _SETTINGS, "Load and delete function libraries on all shards."),
        Subcommand("rotate-password", _SETTINGS, "Add a new password, and later remove the old one."),
        Subcommand("call", _ADMIN, "Run a command on every node."),
    ),
    "Back up and move data": (
        Subcommand("backup", "backup.subcommands", "Back up a cluster or server."),
        Subcommand("archive", "archive.subcommands", "Back up continuously, for a restore to any second."),
        Subcommand(
            "restore", "restore.subcommands", "Load a backup, an archive or RDB files into a cluster."
        ),
        Subcommand("undo", "undo.subcommands", "Take back bad writes or a flush, from an archive."),
        Subcommand("import", "importing.subcommands", "Move in the data of a running cluster or server."),
        Subcommand(
            "check-aof",
            "check_files.subcommands",
            "Check or repair an append only file, like redis-check-aof.",
        ),
        Subcommand("check-rdb", "check_files.subcommands", "Check an RDB file, like redis-check-rdb."),
    ),
    "Test": (
        Subcommand("bench", "bench.subcommands", "Benchmark Starling against redis-server on this machine."),
        Subcommand("chaos", "chaos.subcommands", "Inject faults into a cluster while clients write."),
        Subcommand("sim", "sim.subcommands", "Simulate clusters deterministically, on virtual time."),
    ),
}
SUBCOMMANDS = {each.name: each for group in GROUPS.values() for each in group}
CONNECTING = {
    *(name for name, each in SUBCOMMANDS.items() if each.module in (_ADMIN, _AUTOPILOT, _SETTINGS)),
    *("top", "dashboard", "chaos", "archive", "backup", "restore", "undo", "import"),
}
"""The subcommands that take the connection flags."""
