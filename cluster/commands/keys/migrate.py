"""MIGRATE: parses and validates the request. The node performs the transfer asynchronously."""

from __future__ import annotations

from dataclasses import dataclass

from starling.cluster.commands.arguments import integer
from starling.cluster.core import client_addresses
from starling.cluster.server.context import Context
from starling.cluster.server.host import Migration
from starling.cluster.server.migration.partner import is_partner
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.keyspace import Keyspace
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import LATER, Reply, Status

DEFAULT_TIMEOUT_MS = 1000
FIRST_OPTION = 6


@dataclass(slots=True)
class _Options:
    copy: bool = False
    replace: bool = False
    user: bytes | None = None
    password: bytes | None = None
    keys: list[bytes] | None = None


def migrate_keys(argv: list[bytes]) -> list[int]:
    """Returns the indexes of MIGRATE's keys: the arguments after KEYS, or else the third argument.

    A request that uses both forms is invalid, and has no keys.
    """
    pos = FIRST_OPTION
    while pos < len(argv) - 1:
        arg = argv[pos].lower()
        if arg == b"keys":
            return [] if argv[3] else list(range(pos + 1, len(argv)))
        # Skip the credentials, because a password could be the string "keys".
        pos += {b"auth": 2, b"auth2": 3}.get(arg, 1)
    return [3] if len(argv) > 3 else []


@command(
    "MIGRATE",
    "host port:integer key_or_empty_string={key | empty_string=''} destination-db:integer timeout:integer "
    "[COPY] [REPLACE] authentication=[[AUTH password] | [username_password=AUTH2 {username password}]] "
    "[KEYS key+]",
    arity=-6,
    group="generic",
    since="2.6.0",
    flags="WRITE",
    keys="RW ACCESS DELETE @ index:3 range:0,1,0; RW ACCESS DELETE INCOMPLETE @ keyword:KEYS,-2 range:-1,1,0",
    key_finder=migrate_keys,
    acl="DANGEROUS",
    tips=("nondeterministic_output",),
    complexity="O(N) where N is the size of the values: each is serialized, sent and restored.",
    history=(
        ("3.0.0", "Accepts COPY and REPLACE."),
        ("3.0.6", "Accepts KEYS."),
        ("4.0.7", "Accepts AUTH."),
        ("6.0.0", "Accepts AUTH2."),
    ),
)
def migrate(
    ctx: Context, host: bytes, port: bytes, key: bytes, database: bytes, timeout: bytes, *args: bytes
) -> Reply:
    """Moves keys to another server; clients never find a key on both servers or on neither."""
    options = _options(args, key)
    timeout_ms = integer(timeout)
    target_database = integer(database)
    names = [key] if options.keys is None else options.keys
    target_host, target_port = _target(ctx, (host.decode("utf-8", "surrogateescape"), _port(port)))
    source, core, slot = ctx.db, ctx.server.core, key_slot(names[0] if names else key)
    is_in_database_0 = not (source.index or target_database or options.copy)
    is_reshard = is_in_database_0 and core is not None and is_partner(core, slot, target_host, target_port)
    present = () if is_reshard and not ctx.server.is_spread(0) else _present(ctx, source, names, options)
    if is_reshard and not present:
        # These names may come from another database: see _listed_database() in cluster/slots.py. The caller
        # cannot have compared the two copies of such a key, so its REPLACE does not count.
        for source in ctx.server.spread_databases():
            if present := _present(ctx, source, names, options):
                target_database, options.replace = source.index, False
                break
    if not present:
        return Status(b"NOKEY")
    if ctx.server.runner.is_nested():
        raise CommandError("ERR MIGRATE is not allowed in transactions")
    ctx.server.host.migrate(
        ctx.session,
        Migration(
            host=target_host,
            port=target_port,
            source_database=source.index,
            database=target_database,
            timeout_ms=timeout_ms if timeout_ms > 0 else DEFAULT_TIMEOUT_MS,
            keys=present,
            copy=options.copy,
            replace=options.replace,
            user=options.user,
            password=options.password,
        ),
    )
    return LATER


def _present(ctx: Context, source: Keyspace, names: list[bytes], options: _Options) -> tuple[bytes, ...]:
    """A deleted key counts if the target may hold a stale copy of it: the transfer deletes that copy."""
    in_doubt = (
        ctx.server.slot_state.in_doubt.of_open_slot(key_slot(names[0])) if names and not options.copy else ()
    )
    found = [name for name in names if source.peek(name) is not None or (source.index, name) in in_doubt]
    return tuple(dict.fromkeys(found))


def _target(ctx: Context, address: tuple[str, int]) -> tuple[str, int]:
    """Replaces the address that a member announces to clients with the one at which this node reaches it.

    Resharding tools copy the target from CLUSTER NODES, and that address may work only outside the cluster.
    """
    core = ctx.server.core
    member = (
        None
        if core is None
        else client_addresses.member_at(core.settings, core.members, address, ctx.session.origin)
    )
    if member is None:
        return address
    return member.host, member.port_for(by_tls=ctx.server.options.tls_cluster)


def _port(text: bytes) -> int:
    """Parses a port number. An invalid port becomes 0, so that the connection attempt fails."""
    return int(text) if text.isdigit() and len(text) <= 5 and int(text) <= 65535 else 0


def _options(args: tuple[bytes, ...], key: bytes) -> _Options:
    options = _Options()
    pos = 0
    while pos < len(args):
        arg, more = args[pos].lower(), len(args) - pos - 1
        if arg == b"copy":
            options.copy = True
        elif arg == b"replace":
            options.replace = True
        elif arg == b"auth" and more >= 1:
            options.password = args[pos + 1]
            pos += 1
        elif arg == b"auth2" and more >= 2:
            options.user, options.password = args[pos + 1], args[pos + 2]
            pos += 2
        elif arg == b"keys":
            if key:
                raise CommandError(
                    "ERR When using MIGRATE KEYS option, the key argument must be set to the empty string"
                )
            options.keys = list(args[pos + 1 :])
            break
        else:
            raise CommandError(SYNTAX)
        pos += 1
    return options
