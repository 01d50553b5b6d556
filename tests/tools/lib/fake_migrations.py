"""Adds Starling's atomic slot migration to the fake cluster."""

from __future__ import annotations

from starling.tools.lib.nodes.slots import ranges
from tests.tools.lib.fake_cluster import FakeClient, FakeCluster, with_replicas

KEY_BYTES = 60


class MigratingCluster(FakeCluster):
    """The cluster of with_replicas(). A migration is half done at its first status request by id, and ends at
    the second: with the next error in `script`, or successfully if there is none.
    """

    def __init__(self):
        super().__init__()
        self.nodes = with_replicas().nodes
        self.tasks = []
        self.script = []
        self.old_ports = set()
        self.can_cancel = True

    def client(self, address):
        return (FakeClient if address[1] in self.old_ports else _MigratingClient)(self, address)

    def started(self):
        """Returns the arguments of each CLUSTER MIGRATION IMPORT."""
        return [line.partition("IMPORT ")[2] for _, line in self.log if "MIGRATION IMPORT" in line]

    def start(self, port, slots):
        source = next(node for node in self.nodes.values() if slots[0] in node.slots)
        keys = sum(len(source.keys.get(slot, ())) for slot in slots)
        task = {
            "id": f"{len(self.log):040x}",
            "slots": " ".join(f"{first}-{last}" for first, last in ranges(slots)),
            "source": source.id,
            "dest": self.nodes[port].id,
            "state": "snapshot",
            "last_error": "",
            "end_time": -1,
            "total_keys": keys,
            "total_bytes": keys * KEY_BYTES,
        }
        self.tasks.append(task)
        return task["id"].encode()

    def advance(self, task):
        if task["state"] == "snapshot":
            task.update(state="streaming", sent_keys=1, sent_bytes=KEY_BYTES)
        elif task["state"] == "streaming" and self.script:
            task.update(state="failed", last_error=self.script.pop(0), end_time=1)
        elif task["state"] == "streaming":
            task.update(state="completed", sent_keys=task["total_keys"], sent_bytes=task["total_bytes"])
            source, target = self.nodes[int(task["source"])], self.nodes[int(task["dest"])]
            for slot in _slots(task["slots"].replace("-", " ").split()):
                source.slots.remove(slot)
                target.slots.add(slot)
                target.keys[slot] = source.keys.pop(slot, {})


def _slots(bounds):
    pairs = zip(bounds[::2], bounds[1::2], strict=True)
    return [slot for first, last in pairs for slot in range(int(first), int(last) + 1)]


class _MigratingClient(FakeClient):
    def _cluster_getslotmigrations(self, node, args):
        return []

    def _cluster_migration(self, node, args):
        fake = self._fake
        if args[0] == "IMPORT":
            return fake.start(node.port, _slots(args[1 : -2 if "MAXBANDWIDTH" in args else None]))
        tasks = [task for task in reversed(fake.tasks) if node.id in (task["source"], task["dest"])]
        if args[1] == "ID":
            tasks = [task for task in tasks if task["id"] == args[2]]
        if args[0] == "CANCEL":
            for task in tasks if fake.can_cancel else ():
                task["state"] = "canceled"
            return len(tasks) * fake.can_cancel
        for task in tasks if args[1] == "ID" else ():
            fake.advance(task)
        rows = [task | {"operation": "import" if task["dest"] == node.id else "migrate"} for task in tasks]
        return [
            [each.encode() if isinstance(each, str) else each for pair in row.items() for each in pair]
            for row in rows
        ]
