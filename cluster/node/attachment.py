"""A write that the AOF's thread makes after its fsync, so that a frozen disk cannot block the event loop."""

from __future__ import annotations


class Attachment:
    """`data` for another `AppendFile`. `error_number` is -1 until the store has succeeded, and then 0 or the
    error of this write, of which nothing remains.
    """

    def __init__(self, file: object, data: bytearray) -> None:
        self.file, self.data, self.error_number = file, data, -1
