"""Tests that platform-specific code stays in cluster/node/os, and that the mode without Linux hides it."""

from __future__ import annotations

import ast
import os
import re
import shlex
import socket
import struct
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from starling.testing import Server
from tests.support.portable.without_linux import LINUX_NAMES, LINUX_PROCESS_METHODS

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[1]
PLATFORM_LAYER = ROOT / "cluster" / "node" / "os"

PLATFORM_SPECIFIC = re.compile(
    "|".join(
        [
            *(rf"{module}\.({pattern})" for module, pattern in LINUX_NAMES.items()),
            rf".+\.({'|'.join(LINUX_PROCESS_METHODS)}|memory_full_info)|psutil\.net_connections",
            r"sys\.platform|ctypes(\..+)?|os\.fsync|fcntl\.F_FULLFSYNC|select\.kqueue|.+\.ru_maxrss",
            r"/(proc|sys)(/\S*)?",
        ]
    )
)
PORTABLE_HEADERS = {"Python.h", "dlfcn.h", "math.h", "string.h", "time.h", "wchar.h"}


def sources(pattern: str) -> list[Path]:
    found = (path for folder in ("protocol", "cluster", "tools") for path in (ROOT / folder).rglob(pattern))
    return sorted(path for path in found if PLATFORM_LAYER not in path.parents)


def platform_specific(source: str) -> Iterator[str]:
    """Yields the platform-specific attributes, imports and paths in a module."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Attribute):
            names = [f"{getattr(node.value, 'id', '_')}.{node.attr}"]
        elif isinstance(node, ast.ImportFrom):
            names = [f"{node.module}.{alias.name}" for alias in node.names]
        else:
            names = [node.value] if isinstance(node, ast.Constant) and isinstance(node.value, str) else []
        yield from filter(PLATFORM_SPECIFIC.fullmatch, names)


@pytest.mark.parametrize(
    "source", ["select.EPOLLIN", "from os import fdatasync", 'f"/proc/{pid}/fd"', "Process().cpu_affinity()"]
)
def test_platform_specific_code_is_recognized(source: str) -> None:
    assert len(list(platform_specific(source))) == 1


def test_only_the_platform_layer_has_platform_specific_code() -> None:
    found = [
        f"{path.relative_to(ROOT)}: {name}"
        for path in sources("*.py")
        for name in platform_specific(path.read_text())
    ]
    assert not found


def test_other_compiled_modules_include_only_portable_headers() -> None:
    text = "".join(path.read_text() for path in (*sources("*.pyx"), *sources("*.pxd")))
    # Only the compilers that have the x86-64 intrinsics read the code that uses them.
    text = re.sub(r"(?s)#if defined\(__x86_64__\) && defined\(__GNUC__\).*?#(else|endif)", "", text)
    assert set(re.findall(r'(?:extern from|#include) ["<]+([^">]+)', text)) <= PORTABLE_HEADERS


CHILD = """
import os, psutil, select
from starling.cluster.node.os.readiness import new_poll_set
from starling.cluster.node.os.system import c_function
print(hasattr(select, "epoll"), hasattr(os, "fdatasync"), os.path.exists("/proc/self"))
print(c_function("mallinfo2"), type(new_poll_set()._selector).__name__)
print(psutil.Process().memory_info().rss > 0)
"""
PARENT = """
import os, subprocess, sys, tests
subprocess.run([sys.executable, "-c", sys.argv[1]], env={"PYTHONPATH": os.getcwd()}, check=True)
"""


@pytest.mark.skipif(sys.platform != "linux", reason="there is no Linux to hide")
def test_the_portable_mode_reaches_a_child_with_its_own_environment() -> None:
    output = subprocess.check_output(
        [sys.executable, "-c", PARENT, CHILD], cwd=ROOT, env=os.environ | {"STARLING_TEST_PORTABLE": "1"}
    )
    assert output.split() == [b"False", b"False", b"False", b"None", b"KqueueSelector", b"True"]


WITH_ONLY_POLL = """
import select, sys
for name in ("epoll", "kqueue"):
    vars(select).pop(name, None)
from starling.cluster.node.process import main
sys.exit(main(sys.argv[1:]))
"""


def test_a_node_runs_without_epoll_and_kqueue(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("STARLING_HOT_PATH", "interpreted")
    with Server(server=shlex.join([sys.executable, "-c", WITH_ONLY_POLL])) as server:
        client = server.client()
        assert client.info("server")["multiplexing_api"] == "poll"
        value = b"x" * 10_000_000  # More than a socket buffer holds.
        client.set("key", value)
        for request in (b"", b"GET key\r\n"):
            with socket.create_connection((server.host, server.port)) as reset:
                reset.sendall(request)
                reset.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                assert client.ping()
        assert server.client().get("key") == value
        assert "Traceback" not in server.log()
