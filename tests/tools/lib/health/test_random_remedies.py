"""Changes passwords, files and users at random, and runs every command that the tools then advise.

No command may admit a login that neither the files nor any node allowed before it, or lock out the last
administrator. Each runs on its own replay of the seed, since the remedies of a finding are alternatives.
"""

import json
import os
import re
from random import Random

import pytest

from starling.cluster.node.config.acl_file import define_users
from starling.cluster.session.acl.rules import find_command
from starling.cluster.session.acl.users import Users
from starling.tools.lib.health.file_remedies import quoted
from tests.cluster.node.shared.configured import ACL, CONF, Configured
from tests.tools.lib.health.console import Console

pytestmark = pytest.mark.slow
SEEDS = int(os.environ.get("STARLING_REMEDY_SEEDS", "60"))
CI_SEEDS = 4, 6, 19, 26
NAMES, PASSWORDS, UNKNOWN = ("default", "app"), "ABCDE", "?"


def staged(starling, seed):
    random = Random(seed)
    source = random.choice(["requirepass-file secret", "requirepass-file secret", "requirepass A", ""])
    cluster = Configured(source, files={"secret": "A"}, acl=random.choice([None, []]))
    for _ in range(random.randint(2, 7)):
        change(cluster, random, source)
    if seed % 4 == 0:  # The files take away what may be the last administrator.
        cluster.do(f"ACL SETUSER default {random.choice(['off', '-acl'])}")
        line = random.choice([None, "off nopass +@all", "on nopass +@all -acl|setuser", "on +@all"])
        cluster.edit("user admin ", line, ACL if ACL in cluster.template else CONF)
    cluster.run(1500)
    return Console(starling, cluster)


def change(cluster, random, source):
    name, password = random.choice(("default", *NAMES)), random.choice(PASSWORDS)
    hosts = random.choice([cluster.hosts, [random.choice(cluster.hosts)]])
    state, login = random.choice(["on", "on", "off"]), random.choice([*[f">{password}"] * 4, "nopass"])
    rules = f"{state} {login} {random.choice(['~* &* +@all', '+get'])}"
    request = random.choice(
        [
            *(
                f"ACL SETUSER {name} {each}"
                for each in (state, login, f"resetpass {login}", f"reset {rules}")
            ),
            f"CONFIG SET requirepass {password}",
            "ACL DELUSER app",
        ]
    )

    def send(text, targets):
        for host in targets:
            cluster.admin(host).call(*text.split())

    match random.choice(["shared", "local", "line"] * 2 + ["rotate", "password", "save", "restart"]):
        case "shared":
            send(f"CLUSTER SHARED {request}", hosts[:1])
        case "local":
            send(request, hosts)
        case "line":
            file = ACL if ACL in cluster.template else CONF
            cluster.edit(f"user {name} ", random.choice([rules, rules, None]), file, hosts)
        case "rotate":
            cluster.rotate(password)
        case "password" if "-file" in source:
            cluster.edit("", password, "secret", hosts)
        case "password":
            cluster.edit("requirepass ", password, CONF, hosts)
        case "save":
            send(random.choice(["CONFIG REWRITE", "ACL SAVE", "ACL LOAD"]), hosts)
        case "restart":
            cluster.restart_with(hosts[0])


def configured_users(cluster, host):
    """Returns the users with which the node would start on an empty disk."""
    users, (options, _) = Users(), cluster.load(host)
    define_users(users, options, "\n".join(cluster.lines(host, ACL)) if options.aclfile else "")
    return users


def logins(all_users):
    return {
        (name, password)
        for users in all_users
        for name in NAMES
        for password in (*PASSWORDS, UNKNOWN)
        if users.log_in(name.encode(), password.encode())
    }


def has_admin_login(host):
    users, spec = host.node.server.users, find_command(b"acl|setuser")
    found = (users.log_in(each.name, password.encode()) for each in users for password in PASSWORDS)
    return any(each and each.allows(spec, [b"acl", b"setuser", b"app"]) for each in found)


def in_force(cluster):
    return logins(host.node.server.users for host in cluster.hosts)


def in_files(cluster):
    return logins(configured_users(cluster, host) for host in cluster.hosts)


def edited_passwords(cluster, hosts):
    """A new requirepass counts as allowed even beside a `user default` line, which it may come to replace."""
    return {
        ("default", password)
        for host in hosts
        if (password := cluster.load(host)[0].requirepass) not in ("A", host.node.options.requirepass)
    }


def advice(tool):
    """Returns the commands, with the passwords that their texts ask the operator to put into variables."""
    cluster, commands = tool.cluster, {}
    for finding in json.loads(tool.run("status {} --json"))["findings"]:
        name = b"app" if finding["text"].startswith("user app") else b"default"
        for remedy in finding["remedies"]:
            command = remedy["command"]
            if "${" in command:
                if match := re.match(r"To match ([\d.]+)", remedy["action"]):
                    server = next(each.node.server for each in cluster.hosts if each.host == match[1])
                    users, options = server.users, server.options
                else:
                    host = next(one for one in cluster.hosts if one.node.core.me.node_id in finding["nodes"])
                    users, options = configured_users(cluster, host), cluster.load(host)[0]
                command = command.replace("${SECRET:?}", options.requirepass)
                for number, digest in enumerate(users.get(name).passwords, 1):
                    command = command.replace(f'"${{RULE{number}:?}}"', quoted(f"#{digest.decode()}"))
            assert "${" not in command, finding
            if command:
                commands[command] = finding["text"]
    return commands


@pytest.mark.parametrize(
    "seed",
    [pytest.param(each, marks=[pytest.mark.release] * (each not in CI_SEEDS)) for each in range(SEEDS)],
)
def test_no_remedy_admits_a_new_login_or_locks_out_the_last_admin(starling, seed):
    for command, reason in advice(staged(starling, seed)).items():
        tool = staged(starling, seed)
        cluster = tool.cluster
        enabled = [host for host in cluster.hosts if configured_users(cluster, host).default.enabled]
        allowed = in_force(cluster) | in_files(cluster) | edited_passwords(cluster, enabled)
        # A save can overwrite a line's `off`, but leaves the password file alone.
        allowed_in_files = allowed | edited_passwords(cluster, cluster.hosts)
        tool.follow({"command": command})
        assert all(map(has_admin_login, cluster.hosts)), f"{reason}: {command}"
        assert in_force(cluster) <= allowed, f"{reason}: {command}"
        assert in_files(cluster) <= allowed_in_files, f"{reason}: {command}"
