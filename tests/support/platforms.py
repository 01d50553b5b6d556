"""Marks for tests that need what only some systems have. They also skip with STARLING_TEST_PORTABLE=1."""

from __future__ import annotations

import select
import socket
from pathlib import Path

import pytest

from starling.cluster.node.os.system import c_function
from starling.tools.testing.network import has_own_addresses


def _can_bind(host: str) -> bool:
    with socket.socket() as sock:
        try:
            sock.bind((host, 0))
        except OSError:
            return False
    return True


IS_LINUX = Path("/proc/self/statm").exists()
HAS_OTHER_LOOPBACKS = _can_bind("127.0.0.2")
HAS_MALLINFO = c_function("mallinfo2") is not None
HAS_POLLRDHUP = hasattr(select, "POLLRDHUP")
"""Without it, Linux reports a FIN only after the input before it has been read."""

needs_linux = pytest.mark.skipif(not IS_LINUX, reason="needs Linux")
needs_glibc = pytest.mark.skipif(not HAS_MALLINFO, reason="needs glibc")
needs_pollrdhup = pytest.mark.skipif(not HAS_POLLRDHUP, reason="needs POLLRDHUP")
needs_other_loopbacks = pytest.mark.skipif(not HAS_OTHER_LOOPBACKS, reason="127.0.0.2 is not a local address")
needs_network_faults = pytest.mark.skipif(not has_own_addresses(6), reason="127.0.1.1 to .6 are not local")
