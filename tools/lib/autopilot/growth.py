"""What `starling scale` checks before a cluster leaves one shard, or returns to it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, suppress

from starling.protocol.gossip.autopilot_state import VOTERS_MIN
from starling.protocol.spread import Spread, parse_spread
from starling.tools.lib.autopilot.control import Control
from starling.tools.lib.client.connection import Access, Client, Clients, info
from starling.tools.lib.console.units import counted
from starling.tools.lib.errors import AdminError
from starling.tools.lib.monitoring.sharding import entry_lines, find_nodes, read_report

_KEY_SPECS = 8
"""The position of the key specifications in a reply of COMMAND INFO."""


def spread_option(text: str | None) -> Spread | None:
    """Parses --spread. Raises AdminError."""
    try:
        return None if text is None else parse_spread(text)
    except ValueError as error:
        raise AdminError(f"invalid --spread: {error}") from error


def replicas_for_one_shard(control: Control, nodes: int | None) -> int | None:
    """Returns the number of replicas with which a shrunk cluster still survives a failure, or None to keep
    the present number.
    """
    shape = control.read_members().shape
    limit = shape.nodes if nodes is None else nodes
    if shape.shards == 1 or shape.replicas != 1 or 0 < limit < VOTERS_MIN:
        return None
    control.report("Keeping 2 replicas, because a failover needs three members. --replicas overrides that")
    return VOTERS_MIN - 1


def check_spread(control: Control, access: Access, where: str, spread: Spread, *, is_forced: bool) -> None:
    """Reports the clients that spreading these databases would break. Raises AdminError unless forced."""
    status = control.read_members()
    if not status.spread:
        raise AdminError(f"{where} runs an older release; upgrade all nodes first")
    if status.spread == str(spread) or status.shards > 1:
        return  # Nothing changes, or the cluster refuses the change.
    with closing(Clients(access)) as clients:
        nodes, gaps = find_nodes(clients, control.client.address, access)
        report = read_report(nodes)
        direct = [each for node in nodes for each in _direct_clients(node)]
    objections, gaps = report.objections(spread), gaps + report.gaps
    for line in (*entry_lines(objections), *(f"[WARNING] {gap}" for gap in gaps)):
        control.report(line)
    for line in _direct_client_warnings(direct, spread):
        control.report(line)
    if objections and not is_forced:
        raise AdminError(
            f"shards would refuse {counted(sum(each.count for each in objections), 'request')} like these. "
            f"Spread other databases (`starling check-sharding {where}` lists them), or change the "
            f"application and run `starling check-sharding {where} --reset`. --force spreads them anyway"
        )
    if gaps and not is_forced:
        raise AdminError("cannot check all recent requests. --force spreads the databases anyway")
    if report.recorded_ms and not objections:
        control.report(f"Shards would refuse no recorded request. {report.coverage}")


def _direct_client_warnings(clients: list[dict[str, str]], spread: Spread) -> Iterator[str]:
    """A node cannot tell a cluster client from a plain one that uses its own port, so each gets advice."""
    for database in sorted({int(each["db"]) for each in clients}):
        found = [each for each in clients if int(each["db"]) == database]
        advice = (
            "Only cluster clients can go on doing that, and others need standalone-port"
            if database in spread
            else "It stays whole, so a cluster client would be redirected for most keys. Use standalone-port"
        )
        yield (
            f"[WARNING] Database {database} has {counted(len(found), 'connection')} on a node's own port, "
            f"such as from {found[0]['addr']}. {advice}"
        )


def _direct_clients(node: Client) -> list[dict[str, str]]:
    """Returns the connections to the node's own port that have last used keys, if the user may list them."""
    with suppress(AdminError):
        port = info(node, "server")["tcp_port"]
        lines = node.call("CLIENT", "LIST", "TYPE", "NORMAL").decode(errors="replace").splitlines()
        clients = [dict(field.partition("=")[::2] for field in line.split()) for line in lines]
        clients = [each for each in clients if each["laddr"].endswith(f":{port}")]
        names = sorted({each["cmd"] for each in clients})
        specs = node.call("COMMAND", "INFO", *names) if names else []
        keyed = {each[0].decode() for each in specs if each and each[_KEY_SPECS]}
        return [each for each in clients if each["cmd"] in keyed | {"exec"}]
    return []
