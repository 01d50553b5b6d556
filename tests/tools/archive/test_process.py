"""The memory of the archiver's process."""

from sys import executable

import pytest

from tests.support.platforms import needs_glibc
from tests.support.process import output_of

_MEASURE = """
from starling.tools.archive.process import unmap_large_buffers
def pages():
    return int(open("/proc/self/statm").read().split()[1])
unmap_large_buffers()
size, before = 8 << 20, pages()
b"x" * (2 * size)  # Freeing it raises the default threshold.
segments = [b"x" * size for _ in range(10)]
held = pages() - before
del segments[:-1]
print((pages() - before) / held)
"""


@needs_glibc
@pytest.mark.slow
def test_the_memory_of_stored_segments_returns_to_the_system():
    assert float(output_of(executable, "-c", _MEASURE)) < 0.3
