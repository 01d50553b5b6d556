"""Fills the command table of sentinel-port with the commands that work as on the other ports."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Final

from starling.cluster.commands.clients import connection, management, pubsub, tracking
from starling.cluster.commands.server import acl, introspection
from starling.cluster.spec.command import COMMANDS, SENTINEL_COMMANDS, CommandSpec, command

_HANDLERS: Final = (
    *(connection.ping, connection.auth, connection.quit_),
    *(pubsub.subscribe, pubsub.psubscribe, pubsub.unsubscribe, pubsub.punsubscribe),
    *(management.client_id, management.client_info, management.client_setinfo),
    *(management.client_getname, management.client_setname, management.client_reply),
    *(management.client_no_touch, management.client_capa),
    *(tracking.client_tracking, tracking.client_trackinginfo),
    *(tracking.client_caching, tracking.client_getredir),
    *(introspection.command_, acl.acl_whoami),
)


def _shared(table: dict[bytes, CommandSpec]) -> dict[bytes, CommandSpec]:
    return {name: spec for name, spec in table.items() if spec.handler in _HANDLERS}


SENTINEL_COMMANDS.update(_shared(COMMANDS))
for _name in (b"client", b"acl"):
    SENTINEL_COMMANDS[_name] = replace(COMMANDS[_name], subcommands=_shared(COMMANDS[_name].subcommands))

sentinel_command: Final = partial(command, group="sentinel", since="2.8.4", table=SENTINEL_COMMANDS)
"""Like `@command`, for a command that exists only on sentinel-port or differs there."""
