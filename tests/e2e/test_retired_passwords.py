"""Real nodes with real files keep the latest change of a password, a user or a directive."""

from contextlib import closing

import pytest

from starling.tools.cli import main
from starling.tools.lib.client.connection import Client
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.ports import free_port
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

HOST = "127.0.0.1"
TIMEOUT_S = 120


class Nodes:
    """Three shards. Each node has an included file, a password file and an ACL file."""

    def __init__(self, start, folder):
        first = free_port(3)
        self.folders = {port: folder / str(port) for port in range(first, first + 3)}
        self.address, self.password = f"{HOST}:{first}", "A"
        self._start, self._processes, self._new = start, {}, folder / "new"
        seeds = " ".join(f"{HOST}:{port}" for port in self.folders)
        for port, each in self.folders.items():
            (each / "data").mkdir(parents=True)
            (each / "redis.conf").write_text(
                f"include more*.conf\ndir data\nport {port}\nbind {HOST}\ncluster-enabled yes\n"
                f"cluster-seeds {seeds}\ncluster-shards 3\ncluster-replicas 0\ncluster-settle-ms 200\n"
                "requirepass-file ../password\naclfile ../users.acl\n"
            )
        self.write("more.conf", "timeout 1000")
        self.write("password", "A")
        self.write("users.acl", "user unused")
        self.restart()

    def write(self, name, text):
        for each in self.folders.values():
            (each / name).write_text(text + "\n")

    def restart(self):
        for port, folder in self.folders.items():
            if port in self._processes:
                self._processes[port].kill()
            self._processes[port] = self._start("redis.conf", folder=folder)
        self.wait_for(lambda reply: b"cluster_state:ok" in reply, "CLUSTER", "INFO")

    def each(self, *request):
        replies = []
        for port in self.folders:
            with closing(Client((HOST, port), timeout_s=TIMEOUT_S)) as client:
                replies.append(client.pipeline([*(("AUTH", one) for one in "ABCD"), request])[-1])
        return replies

    def wait_for(self, holds, *request):
        until(
            " ".join(request),
            lambda: all(map(holds, self.each(*request))),
            TIMEOUT_S,
            pause_s=0.2,
            despite=AdminError,
        )

    def valid(self, user="default"):
        return "".join(each for each in "ABCD" if b"OK" in self.each("AUTH", user, each))

    def starling(self, command, *args):
        line = [*command.split(), "-a", self.password, self.address, *args]
        until(command, lambda: main(line) == 0, TIMEOUT_S, pause_s=0.5)

    def rotate(self, password):
        self._new.write_text(password)
        self.starling("rotate-password", "--new-password-file", str(self._new))
        self.password = password
        self.starling("rotate-password", "--new-password-file", str(self._new), "--retire")


def test_only_a_later_edit_replaces_a_rotated_password(start, tmp_path):
    nodes = Nodes(start, tmp_path)
    nodes.rotate("B")
    nodes.write("password", "B")
    nodes.write("more.conf", "timeout 2000")
    nodes.rotate("C")
    nodes.starling("config set", "timeout", "3000")
    nodes.restart()
    assert nodes.valid() == "C"
    assert nodes.each("CONFIG", "GET", "timeout") == [[b"timeout", b"3000"]] * 3

    nodes.write("users.acl", "user app on >A")
    assert nodes.each("ACL", "LOAD") == [b"OK"] * 3
    nodes.starling("config unset", "requirepass")
    assert (nodes.valid(), nodes.valid("app")) == ("C", "A")

    nodes.write("password", "D")
    nodes.restart()
    assert nodes.valid() == "D"


def test_a_user_that_is_deleted_without_the_autopilot_stays_deleted(start, tmp_path):
    nodes = Nodes(start, tmp_path)
    nodes.starling("acl setuser", "app", "on", ">A")
    nodes.each("CONFIG", "SET", "cluster-shards", "0")
    nodes.each("CONFIG", "REWRITE")
    nodes.wait_for(lambda reply: "not self-managing" in str(reply), "CLUSTER", "SHARED", "STATUS")
    nodes.restart()
    assert nodes.valid("app") == "A"
    nodes.starling("acl deluser", "--save", "app")
    nodes.restart()
    assert (nodes.valid(), nodes.valid("app")) == ("A", "")


@pytest.mark.parametrize("users", ["", "aclfile users.acl"])
def test_a_rotation_without_shared_state_leaves_the_password_file_in_charge(start, tmp_path, users):
    port, secret, new = free_port(1), tmp_path / "password", tmp_path / "new"
    lines = f"port {port}", f"bind {HOST}", "requirepass-file password", "masterauth-file password", users
    (tmp_path / "redis.conf").write_text("\n".join(lines))
    (tmp_path / "users.acl").write_text("user default on nopass ~* &* +@all")
    secret.write_text("A")
    new.write_text("B")
    process = start("redis.conf", folder=tmp_path)
    rotate = ["rotate-password", f"{HOST}:{port}", "-a", "A", "--new-password-file", str(new)]
    until("the first step", lambda: main(rotate) == 0)
    secret.write_text("B")
    assert main([*rotate, "--retire"]) == 0
    assert main(["config", "diff", f"{HOST}:{port}", "-a", "B", "--files"]) == 0
    process.kill()
    secret.write_text("C")
    start("redis.conf", folder=tmp_path)
    with closing(Client((HOST, port))) as client:
        assert until("the restart", lambda: client.pipeline([("AUTH", "C")]), despite=AdminError) == [b"OK"]
        assert client.call("CONFIG", "GET", "masterauth") == [b"masterauth", b"C"]
