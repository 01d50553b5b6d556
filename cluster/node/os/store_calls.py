"""The system calls with which a thread appends to a file and fsyncs it."""

from __future__ import annotations

import contextlib
import errno
import os

from starling.cluster.node.os.file_calls import set_synced_size
from starling.cluster.node.os.system import sync_data


class StoreJob:
    """Appends `data` to a file, and fsyncs it. `size_bytes` is the file's size afterwards. The outcome is in
    `error_number` and `is_written`.
    """

    def __init__(self) -> None:
        self.descriptor = -1
        self.data = bytearray()
        self.size_bytes = self.error_number = 0
        self.is_written = False
        self._attachments: list[tuple[int, bytearray]] = []
        self._attachment_errors = [0, 0]

    def attach(self, writes: list[tuple[int, bytearray]]) -> None:
        """Sets up to two descriptors, and what to append to each after the fsync."""
        self._attachments = writes

    def attachment_error(self, index: int) -> int:
        return self._attachment_errors[index]

    def serve(self, channel: int) -> None:
        """Runs the job for each byte from a socket, and answers with one. Returns when the socket closes."""
        with contextlib.suppress(OSError):
            while os.read(channel, 1):
                self.error_number, self.is_written = 0, False
                try:
                    self._run()
                except (OSError, MemoryError) as error:
                    self.error_number = _number(error)
                os.write(channel, b"!")

    def _run(self) -> None:
        _write(self.descriptor, self.data)
        self.is_written = True
        sync_data(self.descriptor)
        set_synced_size(self.descriptor, self.size_bytes)
        for index, (descriptor, data) in enumerate(self._attachments):
            self._attachment_errors[index] = 0
            try:
                _write(descriptor, data)
            except (OSError, MemoryError) as error:
                self._attachment_errors[index] = _number(error)


def _write(descriptor: int, data: bytearray) -> None:
    written = 0
    while written < len(data):
        written += os.write(descriptor, data[written:] if written else data)


def _number(error: Exception) -> int:
    return getattr(error, "errno", None) or errno.ENOMEM
