"""Tests heap.py in a separate node process, because its settings affect the whole process."""

from __future__ import annotations

from functools import partial

import pytest

from starling.cluster.node.os.heap import STEP_BYTES
from starling.tools.lib.client.waiting import wait_until
from tests.support.platforms import needs_glibc
from tests.support.process import Start, ready

pytestmark = needs_glibc
VALUE_BYTES = 1 << 16


@pytest.mark.parametrize("kept_keys", [0, 5], ids=["at the end", "between other keys"])
@pytest.mark.slow
def test_free_memory_is_released_gradually(start: Start, kept_keys: int) -> None:
    _, client = ready(start, "--save", "", "--enable-debug-command", "yes")
    with client, client.pipeline() as requests:
        debug = partial(requests.execute_command, "DEBUG")
        before_bytes = client.info()["used_memory_rss"]
        for batch in range(20):
            requests.select(1)
            debug("POPULATE", STEP_BYTES // 2 // VALUE_BYTES, batch, VALUE_BYTES)
            requests.select(0)
            debug("POPULATE", kept_keys, batch, VALUE_BYTES)
        requests.select(1)
        requests.flushdb()
        requests.select(0)
        debug("DIGEST")
        requests.info()
        *_, digest, info = requests.execute()
        assert info["used_memory_rss"] > before_bytes + 9 * STEP_BYTES

        def surplus() -> str:
            steps = (client.info()["used_memory_rss"] - before_bytes) // STEP_BYTES
            return f"{steps} steps" if steps > 4 else ""

        wait_until("the memory to be released", surplus, 30)
        debug("DIGEST")
        assert requests.execute() == [digest]
