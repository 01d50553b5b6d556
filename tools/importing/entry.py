"""Finds the server that the SOURCE of an import stands for, and chooses the way to close it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace

from starling.tools.importing.demotion import Demotion
from starling.tools.importing.one_server import RULES, OneServer
from starling.tools.importing.options import ImportOptions
from starling.tools.importing.sentinels import Sentinels
from starling.tools.importing.source import Source, blamed
from starling.tools.importing.source_shards import SourceShards
from starling.tools.importing.switch import Switch
from starling.tools.importing.target import ImportTarget
from starling.tools.importing.write_limit import WriteLimit
from starling.tools.lib.client.connection import Access, Address, Client, as_dict, info, show
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.identity import ReplicationIdentity
from starling.tools.lib.nodes.standalone import member_address


@contextmanager
def open_source(
    address: Address, access: Access, target: ImportTarget, options: ImportOptions
) -> Iterator[tuple[Source, Switch]]:
    sentinels, upstream = Sentinels(access, options.sentinel_password), options.replicate_from
    address, checked_access, is_cluster = find_entry(address, access, sentinels)
    source: Source
    switch: Switch
    if not (is_cluster or target.spread) and options.database is None:
        target.shards()  # This learns the members' addresses.
        source = OneServer(address, checked_access, lambda each: each in (upstream, *target.nodes.addresses))
        switch = Demotion(source, target, sentinels, upstream, forces_rewrite=options.rewrite_config)
    elif upstream:
        raise AdminError(
            "--replicate-from applies only to a whole server and a target without spread databases"
        )
    else:
        source = SourceShards(address, checked_access)
        switch = WriteLimit(source, target, options.database, forces_rewrite=options.rewrite_config)
    with closing(source):
        yield source, switch


def find_entry(address: Address, access: Access, sentinels: Sentinels) -> tuple[Address, Access, bool]:
    """Returns a node, the access to it, and whether it is in a cluster. The address may also be a Sentinel's
    or a `standalone-port`. Each connection to a standalone server checks that it is still the same.
    """
    with blamed(RULES), closing(Client(address, access)) as client:
        fields = info(client)
        if "sentinel_masters" in fields:
            return find_entry(_monitored(sentinels, address), access, sentinels)
        member = member_address(client, access) if "starling_version" in fields else None
        if member and member != address:
            return find_entry(member, access, sentinels)
        if int(fields["redis_version"].split(".")[0]) < 7:
            raise AdminError(
                "the source must be Redis 7.0 or later, Valkey or Starling. "
                "Use `starling backup` and `starling restore` for other servers"
            )
        if not (is_cluster := fields.get("cluster_enabled") == "1"):
            access = replace(access, identify=ReplicationIdentity(client).check)
    return address, access, is_cluster


def _monitored(sentinels: Sentinels, address: Address) -> Address:
    masters = {
        each[b"name"].decode(): (each[b"ip"].decode(), int(each[b"port"]))
        for each in map(as_dict, sentinels.call(address, "MASTERS"))
    }
    if len(masters) != 1:
        listed = ", ".join(f"{name} at {show(address)}" for name, address in masters.items())
        raise AdminError(f"give one of the Sentinel's primaries as SOURCE: {listed or 'it has none'}")
    return masters.popitem()[1]
