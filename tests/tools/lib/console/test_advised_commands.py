"""Pastes the commands that the tools advise into a shell, for a cluster with TLS and an ACL user."""

import json
import os
import re
import sys
from pathlib import Path

import pytest

from starling.testing import Cluster
from tests.support.process import output_of
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

PASSWORD = "password-of-ops"


def paste(command, typed="", **variables):
    environment = os.environ | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"} | variables
    return output_of("sh", "-c", command, input=typed, env=environment, cwd="/")


def test_advised_commands_connect_as_the_caller_did(tmp_path, starling, monkeypatch):
    with Cluster(tmp_path / "Ann's nodes", unsharded=True, tls=True, password="default") as cluster:
        node, tls = cluster.primary(), cluster.tls
        where, client = f"{node.host}:{node.port}", cluster.client()
        client.execute_command("ACL SETUSER", "ops", "on", f">{PASSWORD}", "~*", "&*", "+@all")
        client.config_set("save", "3600 1", "stop-writes-on-bgsave-error", "no")
        monkeypatch.chdir(tls.ca_file.parent)
        files = "ssl_ca_certs=ca.crt&ssl_certfile=node.crt&ssl_keyfile=node.key"
        url = f"rediss://ops:{PASSWORD}@{where}?{files}"

        def remedy(code):
            found = json.loads(starling("status", url, "--json").out)["findings"]
            return next((each["remedies"][0]["command"] for each in found if each["code"] == code), None)

        starling("pause", url)
        paste(remedy("autopilot-paused"), REDISCLI_AUTH=PASSWORD)
        until("the pause to end", lambda: not remedy("autopilot-paused"))

        obstacle = cluster.folder / str(node.port) / "dump.rdb"
        obstacle.unlink(missing_ok=True)
        obstacle.mkdir()
        starling("call", url, "BGSAVE", "SCHEDULE")
        until("the failed save", lambda: remedy("persistence-failing"))
        obstacle.rmdir()
        report = starling("check", where, "--user", "ops", "-a", PASSWORD, *tls.cli_args())
        paste(re.search(r"redis-cli .*", report)[0], typed=f"{PASSWORD}\n")
        until("the save", lambda: not remedy("persistence-failing"))

        message = starling("scale", url, "--replicas", 3)
        assert "Autopilot:" in paste(re.search("`(starling status .*)`", message)[1], typed=f"{PASSWORD}\n")
        assert PASSWORD not in report + message
