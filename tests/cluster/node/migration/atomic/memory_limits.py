"""Puts simulated nodes under the memory limit of maxmemory or of a cgroup."""

from starling.cluster.server.memory_accounting import Allocated
from starling.protocol.keyslot import key_slot

MB = 1 << 20
V1, V2 = "/sys/fs/cgroup/memory", "/sys/fs/cgroup"


def fill_cache(moving, policy, *expiry):
    """Fills the target up to its maxmemory with 4 MB of keys."""
    database = moving.target.node.server.databases[0]

    def allocated(*, force=False):
        return Allocated(0, 1100 * database.slot_count(key_slot(b"c")) + 10_100 * database.slot_count(0))

    moving.target.world.allocated = allocated  # The simulator does not measure memory.
    commands = [["SET", f"{{c}}{number}", b"v" * 1000, *expiry] for number in range(4000)]
    assert set(moving.client(moving.target).pipeline(*commands)) == {b"OK"}
    moving.configure(moving.target, "maxmemory-policy", policy)
    moving.configure(moving.target, "maxmemory", moving.target.node.server.memory.limited_bytes())


def set_files(host, files):
    host.disk.contents.update({name: str(text).encode() for name, text in files.items()})


def limit_cgroup(host, limit_bytes, used_bytes):
    files = {f"{V2}/memory.max": limit_bytes, f"{V2}/memory.current": used_bytes}
    set_files(host, {"/proc/self/cgroup": "0::/\n", **files})
