"""Who may connect the parts of a node, and who may change them. `make lint` checks the layers."""

import ast
import re

import pytest

from tests.support.ownership import read_sources, writes

pytestmark = pytest.mark.xdist_group("ownership")

NODE = "cluster/node/"
OWNERS = {
    "server.py": "ServerNode",
    "cluster_parts.py": "ClusterParts",
    "persistence/parts.py": "Persistence",
}

CYCLES = {
    "Background": "runs the request hooks after each slice",
    "NodeEngineHost": "is needed by the Server, on which all that it calls is built",
    "Replication": "is needed by the Server, and hands its stream to the replication links",
    "Persistence": "reports saves to the health check, the migrations and the data proof",
    "RdbPersistence": "waits for the AOF rewriter, which uses its snapshots",
    "Transfers": "runs the request hooks, which wait for its replies",
    "NodeRequestHooks": "calls the cluster's parts, which run the hooks",
    "Clients": "passes the node on to its connections",
    "CoordinatedFailover": "changes the node's role",
    "ReplicaLinks": "changes the node's role, and reports to the cluster's parts",
    "ClientPorts": "accepts clients for the standalone port",
    "ConfigChanges": "configures the cluster's parts, which apply shared directives through it",
    "Shutdown": "stops the node",
    "Cron": "runs the periodic work of all parts",
    "ClusterParts": "changes the node's role",
    "NodeCoreHost": "feeds the driver that calls it",
    "Bus": "reports to the driver that sends through it, and hands tunnels to the standalone port",
}
"""The parts that call back into their owner, and why."""

LOWER_LAYER_HOOKS = {
    "server.py": "world.on_error",
    "cluster_parts.py": "buffers.bus_link_bytes",
    "clients/registry.py": "world.on_rejected",
    "lifecycle/os_service.py": "world.on_fork world.on_listen",
    "migration/atomic/manager.py": "slot_state.on_loaded slot_state.on_migrations_changed",
    "migration/saving.py": "state.on_keys_arrived state.on_save_requested",
    "replication/replicas.py": "engine.on_ack",
    "standalone/routing/port.py": "buffers.tunnel_bytes",
}
"""The World and the state below the node exist before any part, so one module sets each of their hooks."""


@pytest.fixture(scope="module")
def trees():
    sources = read_sources(NODE, "cluster/replication", "cluster/server", "cluster/engine")
    return {path.removeprefix(NODE): ast.parse(text) for path, text in sources.items()}


def nodes(tree, kind):
    return [each for each in ast.walk(tree) if isinstance(each, kind)]


def owners(trees):
    return [
        each for path, name in OWNERS.items() for each in trees[path].body if vars(each).get("name") == name
    ]


def parts_that_call_their_owner(trees):
    """Yields the classes that are built with their owner, one of its methods, or a lambda."""
    for owner in owners(trees):
        methods = {each.name: each for each in nodes(owner, ast.FunctionDef)}
        callback = re.compile(rf"lambda.*|self(\.({'|'.join(methods)}))?")
        for call in nodes(methods["__init__"], ast.Call):
            arguments = [*call.args, *(each.value for each in call.keywords)]
            if any(callback.fullmatch(ast.unparse(each)) for each in arguments):
                yield ast.unparse(call.func)


def foreign_writes(trees):
    """Yields the module, the last name of the object, and the field."""
    for path, tree in trees.items():
        if not path.startswith(("cluster/", "os/")):
            yield from ((path, re.split(r"\W_?", owner)[-1], name) for owner, name in writes(tree))


def late_callbacks(trees):
    """Goes by names. Objects that last only as long as a connection or a request do not count."""
    lasting = {name for owner in owners(trees) for _, name in writes(owner)} - {"options"}
    lasting |= {"node", "host", "shutdown", "rewriter", "buffers", "slot_state", "state"}
    callbacks = {
        ast.unparse(each.target).removeprefix("self.")
        for tree in trees.values()
        for each in nodes(tree, ast.AnnAssign)
        if ast.unparse(each.annotation).startswith("Callable")
    }
    return {
        (path, f"{noun}.{name}")
        for path, noun, name in foreign_writes(trees)
        if noun in lasting and (name in callbacks or name.startswith("on_"))
    }


def foreign_writes_to_parts(trees):
    """Covers the parts of Persistence and ClusterParts, which only their own package may change."""
    homes = {"core_host": "core", "driver": "core", "migrations": "migration", "open_slots": "migration"}
    homes |= {"data_proof": "persistence", "join_passwords": "shared"}
    homes["shared"] = "shared|standalone"  # Routed clients use this name for their common state.
    _, cluster, persistence = owners(trees)
    homes = {name: name for _, name in writes(cluster)} | homes | {"cluster": "", "persistence": ""}
    homes |= {name: "persistence" for _, name in writes(persistence)}
    return {
        (path, f"{noun}.{name}")
        for path, noun, name in foreign_writes(trees)
        if noun in homes and not re.match(f"({homes[noun]})/", path)
    }


def test_only_the_listed_parts_call_their_owner(trees):
    assert set(parts_that_call_their_owner(trees)) == CYCLES.keys()


def test_parts_get_their_callbacks_in_the_constructor(trees):
    listed = {(path, hook) for path, hooks in LOWER_LAYER_HOOKS.items() for hook in hooks.split()}
    assert late_callbacks(trees) == listed


def test_an_owner_sets_its_parts_only_in_the_constructor(trees):
    for owner in owners(trees):
        fields = {
            method.name: {name for each, name in writes(method) if each == "self" and name[0] != "_"}
            for method in nodes(owner, ast.FunctionDef)
        }
        del fields["__init__"]
        assert set().union(*fields.values()) <= {"is_stopped"}


def test_other_packages_change_a_part_only_through_its_methods(trees):
    assert not foreign_writes_to_parts(trees)


@pytest.mark.parametrize("line", ["self._rdb.on_ended = f", "a, node.cluster.bus.on_refused = b"])
def test_a_callback_that_is_set_later_is_found(trees, line):
    broken = {path: trees[path] for path in OWNERS} | {"new.py": ast.parse(line)}
    for check in (late_callbacks, foreign_writes_to_parts):
        assert "new.py" in dict(check(broken))
