"""The system calls with which a thread appends to a file and fsyncs it."""

from __future__ import annotations

import contextlib
import errno
import os

from starling.cluster.node.os.file_calls import set_synced_size
from starling.cluster.node.os.system import sync_data


class StoreJob:
    """Appends `data` to one file, and fsyncs that and another one, unless its descriptor is -1. The sizes are
    those of the files afterwards. The outcome is in `error_number` and `is_written`.
    """

    def __init__(self) -> None:
        self.descriptor = self.other_descriptor = -1
        self.data = bytearray()
        self.size_bytes = self.other_size_bytes = self.error_number = 0
        self.is_written = False

    def serve(self, channel: int) -> None:
        """Runs the job for each byte from a socket, and answers with one. Returns when the socket closes."""
        with contextlib.suppress(OSError):
            while os.read(channel, 1):
                self.error_number, self.is_written = 0, False
                try:
                    self._run()
                except (OSError, MemoryError) as error:
                    self.error_number = getattr(error, "errno", None) or errno.ENOMEM
                os.write(channel, b"!")

    def _run(self) -> None:
        written = 0
        while written < len(self.data):
            written += os.write(self.descriptor, self.data[written:] if written else self.data)
        self.is_written = True
        sync_data(self.descriptor)
        if self.other_descriptor >= 0:
            sync_data(self.other_descriptor)
            set_synced_size(self.other_descriptor, self.other_size_bytes)
        set_synced_size(self.descriptor, self.size_bytes)
