"""The incremental file that belongs to the base file of a running rewrite."""

from __future__ import annotations

import errno
import os
from collections.abc import Callable
from dataclasses import dataclass

from starling.cluster.node.attachment import Attachment
from starling.cluster.node.world import AppendFile
from starling.cluster.server.aof_buffer import AofBuffer


@dataclass(slots=True)
class NextIncrement:
    """Under `always`, the AOF's thread writes this file while the child runs. The event loop writes it
    otherwise, because it must not depend on the current file when that fails or is about to be replaced.
    """

    file: AppendFile
    appended_bytes: int
    """The position in the AOF buffer up to which it and its base file have all writes."""
    has_base: bool = False
    """Whether the child has ended."""
    may_be_listed: bool = False
    """Whether a restart may load it. It is then fsynced like the current file, and must miss no write."""
    attachment: Attachment | None = None
    """The write that the thread has yet to make. No other may come before it."""
    after_attachment: Callable[[], None] | None = None

    def write(self, aof_buffer: AofBuffer) -> None:
        """Raises OSError."""
        self.file.write(self._missing(aof_buffer))
        self.appended_bytes = aof_buffer.appended_bytes

    def attach(self, aof_buffer: AofBuffer) -> Attachment:
        self.attachment = Attachment(self.file, self._missing(aof_buffer))
        return self.attachment

    def store_ended(self, *, is_stored: bool) -> None:
        """Raises OSError if this file lacks a batch that has left the buffer."""
        attachment, self.attachment = self.attachment, None
        if attachment is not None and is_stored:
            if attachment.error_number:
                number = attachment.error_number if attachment.error_number > 0 else errno.EIO
                raise OSError(number, os.strerror(number))
            self.appended_bytes += len(attachment.data)

    def _missing(self, aof_buffer: AofBuffer) -> bytearray:
        """This file is ahead if the current one has failed."""
        ahead = self.appended_bytes - aof_buffer.submitted_bytes
        return aof_buffer.pending[ahead:] if ahead else aof_buffer.pending
