"""Measures the pools from which Python serves objects of up to 512 bytes, for the pure-Python build.

Python reveals their sizes only in the text of sys._debugmallocstats(). That writes to stderr, so this module
calls the C function behind it with a file in memory.
"""

from __future__ import annotations

import ctypes
import re
import sys

from starling.cluster.node.os.system import c_function

ASSUMED_OBJECT_BYTES = 64
"""The average size of a small object, for an interpreter that can only count them."""
_REPORT_BYTES_MAX = 8192
_SIZE_CLASS = re.compile(rb"\n +\d+ +(\d+) +\d+ +(\d+) ")
"""The start of a row of the report: the class, its block size, its pools and its blocks in use."""


class PythonPools:
    """Reads the statistics of Python's small-object allocator."""

    def __init__(self) -> None:
        self._text = ctypes.create_string_buffer(_REPORT_BYTES_MAX)
        self._print = getattr(ctypes.pythonapi, "_PyObject_DebugMallocStats", None)
        self._open, self._close = c_function("fmemopen"), c_function("fclose")
        if self._open is not None:
            self._open.restype = ctypes.c_void_p

    def measure(self) -> tuple[int, int]:
        """Returns the total size and the number of the live small objects."""
        rows = [(int(size), int(blocks)) for size, blocks in _SIZE_CLASS.findall(self._report())]
        rows = rows or [(ASSUMED_OBJECT_BYTES, sys.getallocatedblocks())]
        return sum([size * blocks for size, blocks in rows]), sum([blocks for _, blocks in rows])

    def _report(self) -> bytes:
        if self._print is None or self._open is None:
            return b""
        file = ctypes.c_void_p(self._open(self._text, ctypes.c_size_t(_REPORT_BYTES_MAX), b"w"))
        if file:  # Otherwise memory is short, and the previous report has to do.
            self._print(file)
            self._close(file)
        return self._text.value
