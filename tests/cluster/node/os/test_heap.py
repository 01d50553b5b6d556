"""The twin of cluster/node/os/heap.py, on a node: a heap belongs to a whole process."""

from __future__ import annotations

import platform
from functools import partial

import pytest

from starling.cluster.node.os.heap import BLOCK_BYTES
from starling.tools.admin.waiting import wait_until
from tests.support.process import Start, ready

pytestmark = pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="it is glibc's heap")
VALUE_BYTES = 1 << 16


@pytest.mark.parametrize("later_keys", [0, 200], ids=["at the end", "before other keys"])
def test_free_memory_goes_back_bit_by_bit(start: Start, later_keys: int) -> None:
    _, client = ready(start, "--save", "", "--enable-debug-command", "yes")
    with client, client.pipeline() as requests:
        debug = partial(requests.execute_command, "DEBUG")
        before_bytes = client.info()["used_memory_rss"]
        requests.select(1)
        debug("POPULATE", 10 * BLOCK_BYTES // VALUE_BYTES, "key", VALUE_BYTES)
        requests.select(0)
        debug("POPULATE", later_keys, "key", VALUE_BYTES)
        requests.select(1)
        requests.flushdb()
        requests.select(0)
        debug("DIGEST")
        requests.info()
        *_, digest, info = requests.execute()
        assert info["used_memory_rss"] > before_bytes + 9 * BLOCK_BYTES

        def surplus() -> str:
            blocks = (client.info()["used_memory_rss"] - before_bytes) // BLOCK_BYTES
            return f"{blocks} blocks" if blocks > 4 else ""

        wait_until("the memory to go back", surplus, 30)
        debug("DIGEST")
        assert requests.execute() == [digest]
