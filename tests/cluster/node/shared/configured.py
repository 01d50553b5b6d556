"""A simulated cluster whose nodes parse config files, flags and variables, as processes do."""

from starling.cluster.node.config import file as config_file
from starling.cluster.node.config.secret_sources import load_secrets
from starling.cluster.node.config.sources import ConfigSources
from starling.cluster.node.engine_host import ProcessInfo
from starling.cluster.node.server import ServerNode
from starling.cluster.spec.options import ServerOptions
from tests.cluster.node.shared.cluster import OWN_PORT, Sharing, user
from tests.cluster.node.standalone.clients import STANDALONE

CONF, ACL = "redis.conf", "users.acl"
_QUICK = {"cluster_node_timeout": "1000", "cluster_replace_after_ms": "1000"}
_LOGIN = {"masteruser": "admin", "masterauth": "any", "cluster_secret": "s" * 16}
ADMIN = "user admin on nopass ~* +@all"


class Operator:
    """Edits files, sends commands and restarts nodes, for `Configured` and `Detached`.

    Nodes without files get `template`. Commands run as a user that no test changes.
    """

    def __init__(self, *lines, acl=None, files=None, flags=(), environment=None, **settings):
        self.flags, self.environment = flags, environment or {}
        self.template = dict(files or {})
        if acl is not None:
            self.template[ACL] = "\n".join((ADMIN, *acl, ""))
        self._lines = (*lines, ADMIN if acl is None else f"aclfile {ACL}", "")
        super().__init__(**_QUICK | _LOGIN | settings)

    def load(self, host):
        """Returns the options and the process information with which a node starts."""

        def read(path):
            if str(path) not in host.disk.contents:
                raise FileNotFoundError(2, "No such file or directory")
            return bytes(host.disk.contents[str(path)]).decode()

        if CONF not in self.template:
            self.template[CONF] = config_file.rewritten("", self.options()) + "\n".join(self._lines)
        if CONF not in host.disk.contents:
            host.disk.contents.update({name: text.encode() for name, text in self.template.items()})
        options, line = ServerOptions(), config_file.read_command_line([CONF, *self.flags])
        config_file.load(options, read(CONF), read, lambda _folder: None, arguments=line.lines)
        load_secrets(options, self.environment, read)
        sources = ConfigSources(options, line, "", dict(self.environment), read)
        return options, ProcessInfo(config_path=CONF, sources=sources)

    def admin(self, host, port=OWN_PORT):
        client = self.open_client(host, port)
        assert client.call("AUTH", "admin", "any") == b"OK"
        return client

    def do(self, request, host=None):
        """Runs a command on a node's own port, or else on the standalone port."""
        client = self.admin(host) if host else self.admin(self.owner(), STANDALONE)
        reply = client.call(*request.split())
        client.link.close()
        assert reply in (b"OK", 1), reply

    def rotate(self, password):
        """Sends the commands of `starling rotate-password`."""
        self.do(f"ACL SETUSER default >{password}")
        self.do(f"CONFIG SET requirepass {password}")
        self.do(f"ACL SETUSER default resetpass >{password}")

    def lines(self, host, name):
        return bytes(host.disk.contents[name]).decode().splitlines()

    def edit(self, start, rest, name=CONF, hosts=()):
        """Replaces the line that has this start, or removes it if `rest` is None."""
        for host in hosts or self.hosts:
            kept = [line for line in self.lines(host, name) if not line.startswith(start)]
            host.disk.contents[name] = "\n".join(kept if rest is None else [*kept, start + rest]).encode()

    def stop(self, host, how):
        """`how` is "clean", "crash", or "blank" for a node that keeps only its configuration."""
        if how == "clean":
            self.shut_down(host)
        host.crash()
        if how == "blank":
            for name in set(host.disk.contents) - set(self.template):
                del host.disk.contents[name]

    def roll(self, how="clean"):
        """Restarts node by node, and leaves time for an edit to become the shared value."""
        for host in self.hosts:
            self.stop(host, how)
            self.restart_with(host)
        self.run(3000)

    def valid(self, name="default"):
        """Returns, for each node, which of the passwords A to E the user has."""
        users = [user(host, name) for host in self.alive()]
        return ["".join(p for p in "ABCDE" if each and each.accepts_password(p.encode())) for each in users]


class Configured(Operator, Sharing):
    def new_node(self, host):
        options, process = self.load(host)
        return ServerNode(host.world, options, process=process)

    def shut_down(self, host):
        self.admin(host).call("SHUTDOWN", "NOW")

    def promote(self, host):
        self.do("CLUSTER FAILOVER", host)
        self.until(lambda: host.node.core.me.owned, 10_000)
        self.settle()

    def admits(self, host):
        """Starts a blank node, and returns whether it can join."""
        host.start()
        self.run(5000)
        return bool(host.node.core.members.others)
