"""Installs Starling as docs/service.md says, and runs three nodes with deploy/durable.conf under systemd."""

from __future__ import annotations

import pytest

from tests.containers import systemd
from tests.containers.base_images import ROOT, ingredients
from tests.containers.conftest import unavailable
from tests.containers.engine import wait_for
from tests.support.manual import DOCS, code_blocks, section

pytestmark = [pytest.mark.release, pytest.mark.timeout(1800), pytest.mark.xdist_group("systemd")]

PORTS = (7000, 7001, 7002)
AUTH = "REDISCLI_AUTH=$(cat /etc/starling/password)"
START = """
cd /etc/starling
openssl rand -hex 32 > password
openssl rand -hex 32 > cluster-secret
for n in 0 1 2; do
    sed -E "s/^(([a-z]+-)?port [0-9]+)[0-9]$/\\1$n/" /src/deploy/durable.conf |
        sed 's/a:7000 b:7000 c:7000/localhost:7000 localhost:7001 localhost:7002/' > 700$n.conf
    echo cluster-announce-hostname localhost >> 700$n.conf
done
chown -R starling:starling /etc/starling
systemctl enable --now starling@700{0,1,2}
"""


@pytest.fixture(scope="module")
def installed():
    if reason := systemd.why_not():
        unavailable(f"systemd cannot run in a sandbox: {reason}")
    python, wheels = ingredients()
    with systemd.sandbox_host([ROOT, python, wheels]) as host:
        # This Python has the version that runs the tests, so pip reuses the result of `make compiled`.
        host.sh(f"""
            cp -a {python}/usr/local /usr && mkdir /src && cd {ROOT}
            cp -a pyproject.toml setup.py README.md LICENSE protocol cluster tools starling deploy docs /src
            cd /src && export PATH=/usr/local/bin:$PATH PIP_NO_INDEX=1 PIP_FIND_LINKS={wheels}
            {code_blocks((DOCS / "service.md").read_text(), "sh")[0]}""")
        host.sh(START)
        yield host


@pytest.fixture
def host(installed):
    settle(installed)
    return installed


def settle(host):
    for port in PORTS:
        host.sh(f"{AUTH} /opt/starling/bin/starling status localhost:{port} --wait --timeout 180")


def call(host, port, command):
    return host.sh(f"{AUTH} redis-cli -p {port} {command}")


def unit(host, port, name):
    return host.sh(f"systemctl show --value --property {name} starling@{port}")


def primary(host, ports=PORTS):
    (port,) = [each for each in ports if call(host, each, "ROLE").startswith("master")]
    return port


def test_a_stopped_primary_hands_over_and_is_ready_when_it_has_started(host):
    port = primary(host)
    assert call(host, port, "SET stopped kept") == "OK"
    host.sh(f"systemctl stop starling@{port}")
    assert call(host, primary(host, {*PORTS} - {port}), "GET stopped") == "kept"
    assert (unit(host, port, "ActiveState"), unit(host, port, "Result")) == ("inactive", "success")
    info = host.sh(f"systemctl start starling@{port}; {AUTH} redis-cli -p {port} INFO").splitlines()
    assert {"process_supervised:systemd", f"process_id:{unit(host, port, 'MainPID')}"} <= {*info}
    assert "Ready to accept connections" in host.sh(f"journalctl -u starling@{port}")


def test_killed_nodes_are_restarted_with_their_data(host):
    assert call(host, 6370, "SET killed kept") == "OK"
    host.sh("systemctl kill --kill-whom=main --signal=KILL 'starling@*'")
    wait_for("the restarts", lambda: {unit(host, port, "NRestarts") for port in PORTS} == {"1"})
    wait_for("readiness", lambda: {unit(host, port, "SubState") for port in PORTS} == {"running"})
    settle(host)
    assert call(host, 6371, "GET killed") == "kept"


def test_the_cluster_and_a_rewritten_config_survive_a_reboot(host):
    for command in ("SET rebooted kept", "CONFIG SET slowlog-max-len 77", "CONFIG REWRITE"):
        assert call(host, port := primary(host), command) == "OK"
    assert host.sh(f"grep ^slowlog-max-len /etc/starling/{port}.conf") == "slowlog-max-len 77"
    host.reboot()
    settle(host)
    assert call(host, 6370, "GET rebooted") == "kept"
    assert call(host, port, "CONFIG GET slowlog-max-len").split() == ["slowlog-max-len", "77"]


@pytest.mark.parametrize(("command", "files"), [("BGSAVE", "dump.rdb"), ("BGREWRITEAOF", "*/*.base.rdb")])
def test_a_confined_node_runs_a_script_and_saves(host, command, files):
    port = primary(host)
    status = host.sh(f"cat /proc/{unit(host, port, 'MainPID')}/status").splitlines()
    assert {"Seccomp:\t2", "NoNewPrivs:\t1", "CapBnd:\t0000000000000000"} <= {*status}
    assert call(host, port, f"""EVAL "return redis.call('SET', KEYS[1], 1)" 1 {command}""") == "OK"
    assert call(host, port, command).startswith("Background")
    wait_for("the file", lambda: host.sh(f"grep -ls {command} /var/lib/starling/{port}/{files} || :"))


def test_a_node_takes_over_a_new_disk_that_belongs_to_root(host):
    assert call(host, 6370, "SET replaced kept") == "OK"
    host.sh("""
        systemctl stop starling@7001
        rm -r /var/lib/starling/7001 && mkdir -p /var/lib/starling/7001/lost+found
        mount --bind /var/lib/starling/7001 /var/lib/starling/7001
        systemctl start starling@7001""")
    settle(host)
    assert call(host, 7001, "KEYS replaced") == "replaced"


def test_a_node_writes_only_to_the_documented_folders_and_does_not_stop_unsaved(host):
    host.sh("""
        install -d -o starling /srv/other
        install -o starling /dev/null /etc/starling/lone.acl
        printf '%s\\n' 'port 0' 'unixsocket /run/starling/lone/socket' 'logfile /var/log/starling/lone/log' \
            'aclfile /etc/starling/lone.acl' 'enable-protected-configs yes' > /etc/starling/lone.conf
        install -m 600 <(echo STARLING_REQUIREPASS=sesame) /etc/default/starling
        systemctl start starling@lone
        rm /etc/default/starling""")
    cli = "REDISCLI_AUTH=sesame redis-cli -s /run/starling/lone/socket"
    for command in ("AUTH sesame", "ACL SETUSER app", "ACL SAVE", "SAVE", "CONFIG SET dir /srv/other"):
        assert host.sh(f"{cli} {command}") == "OK"
    assert "user app" in host.sh("cat /etc/starling/lone.acl")

    host.sh("systemctl --no-block stop starling@lone")
    wait_for("the save to fail", lambda: "Read-only file system" in host.sh("cat /var/log/starling/lone/log"))
    assert (host.sh(f"{cli} PING"), unit(host, "lone", "ActiveState")) == ("PONG", "deactivating")
    host.sh(f"{cli} SHUTDOWN NOSAVE")
    wait_for("the stop to end", lambda: unit(host, "lone", "ActiveState") == "inactive")


def test_the_confined_archiver_records_as_its_restricted_user_and_outlives_a_kill(host):
    create_user = code_blocks(section("archive.md", "Set it up"), "sh")[0]
    (install,) = code_blocks(section("service.md", "The archiver"), "sh")
    host.sh(
        f"""cd /src; export {AUTH} PATH=/opt/starling/bin:$PATH PIP_NO_INDEX=1
        export PIP_FIND_LINKS={ingredients()[1]}
        {create_user}{install}""".replace("a:7000", "localhost:7000")
    )
    starts = "journalctl -u starling-archive@prod | grep -c 'Restore points begin at' || :"
    wait_for("a restore point", lambda: host.sh(starts) == "1")
    host.sh("systemctl kill --signal=KILL starling-archive@prod")
    wait_for("the restart", lambda: host.sh(starts) == "2")
    host.sh("systemctl disable --now starling-archive@prod")
    verify = "/opt/starling/bin/starling archive verify --max-age off /var/lib/starling-archive/prod"
    assert "intact" in host.sh(verify)
