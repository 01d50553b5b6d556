"""The tests of a user's project, which use an installed Starling and nothing from the checkout.

tests/test_package.py runs them after installing from a zip archive, and cibuildwheel runs them on each wheel.
"""

from __future__ import annotations

import signal
import subprocess
import sys
import sysconfig
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

import pytest

import starling
from starling.tools.lib.local.ports import free_port

STARLING = Path(sysconfig.get_path("scripts"), "starling")


def run(*args: str | Path) -> str:
    done = subprocess.run([STARLING, *args], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_the_installed_package_is_used():
    assert Path(starling.__file__).resolve().is_relative_to(Path(sys.prefix).resolve())
    assert run("--version").startswith("starling ")


def test_the_server_fixture(starling_server):
    assert starling_server.client().eval("return cjson.encode({1})", 0) == b"[1]"


@pytest.mark.starling(replicas=0)
def test_the_cluster_fixture(fresh_starling_cluster):
    client = fresh_starling_cluster.client()
    assert [client.incr(key) for key in "abca"] == [1, 1, 1, 2]


def test_up(tmp_path):
    port = free_port(3)
    try:
        run("up", "--detach", "--primaries", "3", "--replicas", "0", "--port", str(port), "--dir", tmp_path)
        assert "All 16384 slots covered" in run("check", f"127.0.0.1:{port}")
    finally:
        run("down", "--dir", tmp_path)


def test_dashboard_play():
    command = [STARLING, "dashboard", "--play", "--port", "0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            url = urlsplit(next(line.split()[-1] for line in process.stdout if "http://" in line))
            page, stream = (HTTPConnection(url.netloc, timeout=60) for _ in range(2))
            page.request("GET", f"/?{url.query}")
            assert b"<html" in page.getresponse().read()
            stream.request("GET", f"/stream?{url.query}")
            with stream.getresponse() as events:
                scenes = next(line for line in events if b'"scenes"' in line)
            assert b"1-a-primary-dies" in scenes
            page.close()
            stream.close()
        finally:
            process.send_signal(signal.SIGTERM)
            process.communicate()
    assert process.returncode == 0
