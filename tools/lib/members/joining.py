"""Gives a new node the shared passwords, without which the cluster bus would refuse it."""

from __future__ import annotations

from starling.tools.lib.client.connection import Client, ServerError, config
from starling.tools.lib.nodes.topology import view
from starling.tools.lib.settings.copying import command_for
from starling.tools.lib.settings.state import USER, parse_values, read_shared
from starling.tools.lib.settings.values import accepts, is_open


def _lacks_bus_secret(client: Client) -> bool:
    """Whether this is known to be a Starling node with no cluster-secret."""
    return config(client, "cluster-secret") == ""


def needs_login(client: Client) -> bool:
    """Raises ServerError without the permission for ACL LIST."""
    return not is_open(parse_values(USER, client.call("ACL", "LIST")).get("default"))


def copy_shared_passwords(member: Client, new_node: Client) -> None:
    """Defines the shared users that have passwords on a blank node, as joining would.

    They are hashes, which admit no node, so it also gets requirepass and the password of this login. A node
    that would serve the data without a login gets none.
    """
    try:
        shared = read_shared(member, "USER") if _lacks_bus_secret(member) else {}
        if not shared or any("handshake" not in each.flags for each in view(new_node)[1:]):
            return
        passwords = {member.password, config(member, "requirepass") or ""} - {""}
        was_open = not needs_login(new_node)
    except ServerError:
        return  # Redis shares nothing, or the user may not read it. The node's own password may do.
    if was_open and (USER, "default") not in shared:
        return
    # The default user comes last, because its rules may take this connection's permissions.
    keys = sorted(shared, key=lambda key: key[1] == "default")
    requests = [
        (*command_for(*key, rules), *(">" + each for each in sorted(passwords) if accepts(rules, each)))
        for key in keys
        if " #" in (rules := shared[key] or "")
    ]
    # As on any node that joins, the logins that were made without the cluster's password must end.
    new_node.pipeline(
        [("CLIENT", "KILL", "TYPE", kind) for kind in ("normal", "pubsub") if requests] + requests
    )
