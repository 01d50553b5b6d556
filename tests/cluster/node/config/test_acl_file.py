from __future__ import annotations

from pathlib import Path

import pytest

import starling.cluster.commands  # noqa: F401 - fills the table
from starling.cluster.node.clients.ports import StartError
from starling.cluster.node.config.acl_file import load_users
from starling.cluster.session.acl.users import Users
from starling.cluster.spec.options import ServerOptions
from starling.tools.lib.client.waiting import wait_until
from tests.support.oracle import Connection
from tests.support.process import Start, ready
from tests.tools.sim.nodes.hosts import new_world


def loaded(text: str | None, **settings: object) -> list[str]:
    world = new_world()
    if text is not None:
        world.disk.contents["users.acl"] = text.encode()
    users, options = Users(), ServerOptions()
    for name, value in settings.items():
        setattr(options, name, value)
    load_users(users, world.files, options)
    return [line.split(" ")[0] for line in users.lines()]


def test_users_are_loaded_from_the_acl_file_or_from_directives() -> None:
    assert loaded("user ann on\n", aclfile="users.acl") == ["ann", "default"]
    assert loaded(None, user=(("bob", "on"),)) == ["bob", "default"]
    assert loaded(None) == ["default"]


def test_an_invalid_acl_configuration_aborts_startup() -> None:
    with pytest.raises(StartError, match="define either an ACL file or declare users directly"):
        loaded("", aclfile="users.acl", user=(("bob", "on"),))
    with pytest.raises(StartError, match=r"opening file 'users\.acl': No such file or directory"):
        loaded(None, aclfile="users.acl")
    with pytest.raises(StartError, match=r"users\.acl:1 should start with user keyword"):
        loaded("ann on", aclfile="users.acl")
    with pytest.raises(StartError, match=r"Error loading ACL rule '\+nosuch'"):
        loaded(None, user=(("bob", "+nosuch"),))


@pytest.mark.slow
def test_acl_load_disconnects_only_the_clients_that_lose_their_user_or_channel(
    start: Start, tmp_path: Path
) -> None:
    file = tmp_path / "users.acl"
    names = ("same", "limited", "deleted", "subscriber")
    file.write_text("".join(f"user {name} on nopass ~* &* +@all\n" for name in names))
    _, admin = ready(start, "--aclfile", str(file))
    clients = {name: Connection(admin.connection_pool.connection_kwargs["port"]) for name in names}
    for name, client in clients.items():
        assert client.raw("AUTH", name, "") == b"+OK\r\n"
    clients["subscriber"].raw("SUBSCRIBE", "news")

    def connected() -> set[str]:
        return {client["user"] for client in admin.client_list()} - {"default"}

    admin.acl_load()
    assert connected() == set(names)
    assert clients["deleted"].raw("PING") == b"+PONG\r\n"
    file.write_text(
        "user same on nopass ~* &* +@all\nuser limited on nopass +ping\nuser subscriber on nopass +@all"
    )
    admin.acl_load()
    wait_until("two clients to be disconnected", lambda: " ".join(connected() - {"same", "limited"}), 20)
    assert connected() == {"same", "limited"}
    assert clients["limited"].raw("GET", "key").startswith(b"-NOPERM")
    for each in (admin, *clients.values()):
        each.close()
