"""The manual's procedures on a deployed site, each with the fault that calls for it and a check of its end.

Each leaves a healthy cluster of the same shape, so they can follow each other.
"""

import itertools
import json
import re
import shlex
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from uuid import uuid4

from starling.cluster.spec.version import STARLING_VERSION
from starling.protocol.keyslot import key_slot
from starling.tools.lib.local.certificates import CertificateAuthority
from starling.tools.lib.local.processes import NODE_COMMAND
from starling.tools.lib.nodes.slots import from_ranges, parse_range
from tests.hosts import catalog
from tests.hosts.site import ADDRESSES
from tests.support import manual
from tests.support.waiting import repeating, until

ARCHIVE = "archive.md"
BACK_UP = "procedures/restore.md", "Back up and restore"
LOST_SHARD = "procedures/lost-shard.md"
REPLACE = "procedures/replace.md"
SCHEMA = "procedures/schema.md"
STOP_AND_START = "procedures/restart.md", "Stop and start the whole cluster"
UNDO = "procedures/undo-deploy.md"
WAIT = "starling status a:7000 --wait --timeout 120"


@contextmanager
def _restarting_all(site):
    before = {site.info(name)["run_id"] for name in site.names}
    members = site.member_ids()
    yield
    assert before.isdisjoint(site.info(name)["run_id"] for name in site.names)
    assert site.member_ids() == members


@contextmanager
def _replacing(site, count):
    before = site.member_ids()
    yield
    after = site.member_ids()
    assert len(after - before) == len(before - after) == count


def restart_all_nodes(site):
    with _restarting_all(site):
        for name in site.names:
            site.follow("procedures/restart.md", "Restart all nodes", host=name)


def upgrade_all_nodes(site, before_each=lambda: None):
    procedure = "procedures/restart.md", "Upgrade all nodes"
    site.shell(f"echo {shlex.quote(shlex.join(NODE_COMMAND))} > starling_kv-new.whl")
    with _restarting_all(site):
        site.follow(*procedure, 1)
        for name in sorted(site.names, key=lambda name: site.primary_of(name) == name):
            before_each()
            site.follow(*procedure, 2, 3, 4, host=name)
        site.follow(*procedure, 5)
    assert {site.info(name)["starling_version"] for name in site.names} == {STARLING_VERSION}


def stop_and_start(site):
    with _restarting_all(site):
        site.follow(*STOP_AND_START)


def turn_on_tls(site):
    """Uses certificates that have only host names. Returns the flags that the tools need from then on."""
    folder = Path(site.shell("pwd").strip())
    ca = CertificateAuthority(folder, datetime.now(UTC))
    (directives,) = manual.code_blocks(manual.section("security.md", "TLS"), "")
    (folder / "tls.conf").write_text(directives)
    site.follow(*STOP_AND_START, 1, 2, 3)
    for name in (*site.names, "admin"):
        ca.issue("node", (name,))
        site.shell(f"scp ca.crt node.crt node.key tls.conf {name}:/etc/starling/")
    edit = r"sed -i -E '/^port /d; s/^(standalone|sentinel)-port/\1-tls-port/; $r /etc/starling/tls.conf'"
    for name in site.names:
        site.shell(f"ssh {name} {shlex.quote(edit)} /etc/starling/7000.conf")
    site.follow(*STOP_AND_START, 5)
    flags = "--tls --cacert ca.crt --cert node.crt --key node.key"
    (commands,) = manual.code_blocks(manual.steps(manual.section(*STOP_AND_START))[6], "sh")
    site.shell(commands.replace("a:7000", f"a:7000 {flags}"))
    return flags


def replace_a_disk(site):
    with _replacing(site, 1):
        site.follow(REPLACE, "Replace a disk")


def replace_every_disk(site):
    (script,) = manual.code_blocks(manual.section(REPLACE, "Replace every disk"), "sh")
    with _replacing(site, len(site.names)):
        site.shell(script.replace("a:7000 b:7000 c:7000", " ".join(f"{name}:7000" for name in site.names)))


def replace_a_machine(site):
    site.add_host("x")
    site.names[site.names.index("c")] = "x"
    with _replacing(site, 1):
        site.follow(REPLACE, "Replace a machine")
    assert "db0" in site.info("x")


def add_spares(site, count):
    names = [name for name in "defghijkl" if name not in site.names][:count]
    for name in names:
        site.add_host(name)
    site.shell(f"hosts='{' '.join(names)}'")
    site.follow("production.md", "Start the cluster", 5)
    site.names += names
    until("the spares to join", lambda: len(site.member_ids()) == len(site.names), pause_s=0.5)
    return names


def grow_and_shrink(site):
    """Adds a shard or two replicas, as docs/operations.md describes, and removes the new hosts again."""
    flag, grown, shrunk = ("--shards", 4, 3) if site.is_sharded else ("--replicas", 4, 2)
    with _replacing(site, 0):
        added = add_spares(site, len(site.names) // 3 if site.is_sharded else 2)
        site.shell(f"starling scale a:7000 {flag} {grown} --wait")
        assert all("db0" in site.info(name) for name in added)
        site.shell(f"starling scale a:7000 {flag} {shrunk} --wait")
        for name in added:
            site.shell(f"starling drain a:7000 {name}:7000; ssh {name} systemctl disable --now starling@7000")
            site.names.remove(name)
        site.shell(WAIT)


def rotate_the_password(site):
    old = site.shell("cat password").strip()
    guide = manual.section("security.md", "Rotating a password").replace("HOST:PORT", "a:7000")
    add, retire = manual.code_blocks(guide, "")[0].splitlines()
    site.shell(f"openssl rand -hex 32 > new.txt; {add}")
    for name in site.names:
        site.shell(f"scp new.txt {name}:/etc/starling/password")
    site.shell(f"cp new.txt password; REDISCLI_AUTH=$(cat password); {retire}")
    for name in site.names:
        assert site.call(name, "PING") == ["PONG"]
        assert "WRONGPASS" in site.call(name, "AUTH", old)[0]


def change_the_schema(site):
    """Replaces the index `products`, which may be an alias, with one that lacks a field, and adds that."""
    (old,) = site.call("a", "FT._LIST")
    new = f"products-{int(old.partition('-')[2] or 1) + 1}"
    site.follow(SCHEMA, "Replace the index", old=old, new=new, schema=catalog.SCHEMA)
    assert site.call("b", "FT._LIST") == [new]
    query = "FT.SEARCH", "products", "@brand:{acme}", "LIMIT", "0", "0"
    assert "Unknown field `brand`" in site.call("b", *query)[0]
    site.follow(SCHEMA, "Add a field")
    assert {site.info(name)["search_indexes_building"] for name in site.names} == {"0"}
    assert int(site.call("b", *query)[0]) > 0


def back_up(site):
    site.shell("rm -rf backups")
    site.follow(*BACK_UP, 1)


def rehearse_a_restore(site):
    """Returns the number of restored keys."""
    back_up(site)
    site.follow(*BACK_UP, 2, 3, 4)
    count = int(site.shell("redis-cli -p 8000 DBSIZE"))
    site.follow(*BACK_UP, 5)
    return count


@contextmanager
def archiving(site, flags=""):
    """Sets an archive up in a folder, and afterwards checks and retires it. `flags` are those for TLS."""

    def commands(title, number):
        (text,) = manual.code_blocks(manual.steps(manual.section(ARCHIVE, title))[number], "sh")
        return text.replace("a:7000", f"a:7000 {flags}").strip()

    site.shell(f"{commands('Set it up', 1)}; rm -rf archive")
    site.follow(ARCHIVE, "Set it up", 2, archive="archive")
    site.shell(f"{commands('Set it up', 3)} &> archiver.log < /dev/null & archiver=$!")
    site.shell(commands("Set it up", 4))
    until("a restore point", lambda: "s old" in site.shell(f"starling status a:7000 {flags}"))
    yield
    site.follow(ARCHIVE, "Check it", *((2,) if flags else ()))
    site.shell("kill $archiver")
    until("the archiver to exit", lambda: not site.shell("cat /proc/$archiver/cmdline 2> /dev/null || true"))
    assert "NOPERM" not in site.shell("cat archiver.log")
    site.shell(commands("Retire it", 1))
    assert "archive" not in site.shell(f"starling status a:7000 {flags}").lower()


def _logged(site, *commands):
    """Returns the times of the first and the last of these writes, as the procedures' variables."""
    flags = "".join(f" --command {each}" for each in commands)
    lines = site.shell(f'starling archive log "$archive" --json{flags}').splitlines()
    return {"first": json.loads(lines[0])["time"], "last": json.loads(lines[-1])["time"]}


def undo_a_deploy(site):
    keys, procedure = [f"cart:{number}" for number in range(1, 5)], (UNDO, "Undo a bad deploy")
    with archiving(site), repeating(site.write, 0.05):
        for key in keys[:3]:
            assert site.call("a", "SET", key, "good") == ["OK"]
        _await_point(site)
        for key in (keys[0], keys[1], keys[3]):
            assert site.call("a", "APPEND", key, "bad")[0].isdigit()
        _await_point(site)
        assert site.call("a", "SET", keys[1], "later") == ["OK"]
        site.follow(*procedure, 1, archive="archive")
        site.follow(*procedure, 2, typed="y", **_logged(site, "APPEND"))
        assert site.call("b", "MGET", *keys[:3]) == ["good", "later", "good"]
        assert site.call("b", "EXISTS", keys[3]) == ["0"]


def undo_a_flush_and_a_mass_deletion(site):
    orders = [f"order:{number}" for number in range(300)]
    with archiving(site):
        site.shell("seq 0 299 | sed 's/.*/SET order:& 1/' | redis-cli -h a -p 6379 > /dev/null")
        assert site.write()
        _await_point(site)
        assert site.call("a", "FLUSHALL") == ["OK"]
        with repeating(site.write, 0.05):
            _await_point(site)
            site.follow(UNDO, "Undo a flush", typed="y", archive="archive")
            assert site.call("a", "DEL", *orders) == ["300"]
            _await_point(site)
            site.follow(UNDO, "Undo a mass deletion", 1, archive="archive")
            periods = json.loads(site.shell('starling archive list "$archive" --json'))["periods"]
            (drop,) = (each for each in periods if each["kind"] == "drop")
            site.follow(UNDO, "Undo a mass deletion", 2, typed="y", first=drop["from"], last=drop["to"])
        assert site.call("b", "EXISTS", *orders) == ["300"]


def restore_the_whole_cluster(site):
    back_up(site)
    site.destroy(*site.names)
    site.follow(LOST_SHARD, "Restore the whole cluster")


def promote_a_replica(site):
    if site.primary_of("a") == "a":
        site.shell(f"starling failover b:7000; {WAIT}")
    site.shell("starling check a:7000 --data")  # The promotion would lose what the replica has not received.
    lost = site.names[1:]
    site.destroy(*lost)
    site.wait_for_finding("no-majority")
    site.follow(LOST_SHARD, "Promote a replica", lost=" ".join(lost))


def restore_one_shard(site):
    primaries = {name: site.primary_of(name) for name in site.names}
    primary = next(each for each in primaries.values() if each != primaries["a"])
    lost = [name for name in site.names if primaries[name] == primary]
    (own,) = (line for line in site.call(primary, "CLUSTER", "NODES", port=7000) if "myself" in line)
    slots = from_ranges(map(parse_range, own.split()[8:]))
    names = (f"other:{uuid4()}" for _ in itertools.count())
    others = (key for key in names if key_slot(key.encode()) not in slots)

    def work():
        assert site.call("a", "-c", "EXISTS", next(lost_keys), port=7000) != ["0"]
        if site.call("a", "-c", "SET", key := next(others), key, port=7000) == ["OK"]:
            site.acknowledged.append(key)
        else:
            assert site.config != "cache"

    with archiving(site):
        assert all(site.write() for _ in range(3))
        lost_keys = itertools.cycle([key for key in site.acknowledged if key_slot(key.encode()) in slots])
        _await_point(site)
        site.destroy(*lost)
        site.wait_for_finding("no-successor")
        with repeating(work, 0.05):
            site.follow(LOST_SHARD, "Restore one shard", 1, 2, archive="archive")
        site.follow(LOST_SHARD, "Restore one shard", 3, lost=" ".join(lost))
        site.shell(WAIT)
        assert not site.missing()


def _await_point(site):
    written = datetime.now(UTC)

    def newest():
        return json.loads(site.shell('starling archive list "$archive" --json'))["periods"][-1]["to"]

    until("a later point", lambda: site.write() and datetime.fromisoformat(newest()) > written)


def free_the_space(site):
    """Needs a writer, to make the nodes of durable.conf notice their full disks."""
    procedure = "procedures/full-disk.md", "Free the space"

    def errors():
        return sum(site.log(name).count("No space left") for name in site.names)

    before = errors()
    site.fill_disks(*site.names)
    if site.config == "cache":
        site.shell("starling call a:7000 BGSAVE")
        site.wait_for_finding("persistence-failing")
    until("a disk error", lambda: errors() > before)
    if site.config == "cache":
        assert site.write()
    else:
        until("a refused write", lambda: not site.write())
    site.follow(*procedure, 1, 2)
    site.free_disks(*site.names)
    site.follow(*procedure, 3)
    for remedy in re.findall(r"(?m)^ +(redis-cli .*)", site.shell(WAIT)):
        site.shell(remedy)
    until("the saves", lambda: "persistence-failing" not in site.shell(WAIT))
    site.follow(*procedure, 4)


def accept_writes_on_full_disks(site):
    procedure = "procedures/full-disk.md", "Accept writes while all disks are full"
    site.shell("starling config set a:7000 appendfsync everysec")
    site.fill_disks(*site.names)
    until("MISCONF", lambda: "MISCONF" in str(site.call("a", "SET", "large", "x" * 5000)))
    site.follow(*procedure, 1)
    until("a write", site.write)
    site.free_disks(*site.names)
    site.follow(*procedure, 3, 4)
    assert {site.info(name)["aof_enabled"] for name in site.names} == {"1"}
    site.shell("starling config unset a:7000 appendfsync")


def move_a_redis_cluster_in(site):
    """Needs a cluster that has just been deployed."""
    ports, procedure = (6379, 6380, 6381), ("migration.md", "Move in")
    folder, old = site.add_host("old").folder, "REDISCLI_AUTH=secret redis-cli -h old"
    for port in ports:
        settings = f"port {port}\ncluster-enabled yes\ncluster-config-file {port}.nodes\nrequirepass secret\n"
        (folder / f"{port}.conf").write_text(settings)
        site.shell(f"ssh old redis-server {port}.conf --daemonize yes")
    until("Redis", lambda: all("PONG" in site.shell(f"{old} -p {port} PING || true") for port in ports))
    members = " ".join(f"{ADDRESSES['old']}:{port}" for port in ports)
    site.shell(f"OLD_PASSWORD=secret; {old} --cluster create {members} --cluster-yes")
    until("writes", lambda: all(site.shell(f"{old} -c SET {key} {key}") == "OK\n" for key in "abc"))
    site.follow(*procedure, 1, 2)
    site.follow(*procedure, 4, 5, typed="y\ny")
    assert site.call("b", "MGET", *"abc") == [*"abc"]
    assert site.write()
    assert "NOREPLICAS" in site.shell(f"{old} -c SET a 1")
    site.kill("old")
