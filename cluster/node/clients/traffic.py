"""Network traffic counters for INFO, covering clients, replicas and the link to the primary."""

from __future__ import annotations

from collections import deque

SAMPLES = 3
"""How many samples of the byte counters are kept for INFO's instantaneous_*_kbps fields. Samples are one
second apart, so three of them span two seconds.
"""
RECENT_S = 8
"""INFO reports the largest client buffers of this many recent seconds, as Redis does."""
_RATE_FIELDS = tuple(
    f"instantaneous_{name}_kbps" for name in ("input", "output", "input_repl", "output_repl")
)


class Traffic:
    """Counts traffic since startup or CONFIG RESETSTAT. The totals include replication traffic."""

    def __init__(self) -> None:
        self._samples: deque[tuple[int, tuple[int, ...]]] = deque(maxlen=SAMPLES)
        self._inputs: deque[int] = deque([0], maxlen=RECENT_S)
        self._outputs: deque[int] = deque([0], maxlen=RECENT_S)
        self.reset()

    def reset(self) -> None:
        self.reads = self.writes = 0
        self.bytes_read = self.bytes_written = 0
        self.bytes_read_from_primary = self.bytes_written_to_replicas = 0
        self._samples.clear()
        self._rates = dict.fromkeys(_RATE_FIELDS, "0.00")

    def count_primary_read(self, size_bytes: int) -> None:
        """Counts one read from the link to the primary."""
        self.reads += 1
        self.bytes_read += size_bytes
        self.bytes_read_from_primary += size_bytes

    def _counts(self) -> tuple[int, ...]:
        return (
            self.bytes_read,
            self.bytes_written,
            self.bytes_read_from_primary,
            self.bytes_written_to_replicas,
        )

    def sample(self, now_ms: int) -> None:
        """Updates the recent transfer rates, in kilobytes per second. Called once a second."""
        self._samples.append((now_ms, self._counts()))
        start_ms, before = self._samples[0]
        elapsed_s = max(1, now_ms - start_ms) / 1000
        for name, old, new in zip(_RATE_FIELDS, before, self._counts(), strict=True):
            self._rates[name] = f"{(new - old) / 1024 / elapsed_s:.2f}"

    def note_buffers(self, input_bytes: int, output_bytes: int) -> None:
        """Records the largest buffers among all clients, for client_recent_max_*_buffer, once a second."""
        self._inputs.append(input_bytes)
        self._outputs.append(output_bytes)

    def buffer_fields(self) -> dict[str, str | int]:
        """Returns the buffer fields of INFO clients."""
        return {
            "client_recent_max_input_buffer": max(self._inputs),
            "client_recent_max_output_buffer": max(self._outputs),
        }

    def info_fields(self) -> dict[str, str | int]:
        """Returns the traffic fields of INFO stats."""
        return {
            "total_reads_processed": self.reads,
            "total_writes_processed": self.writes,
            "total_net_input_bytes": self.bytes_read,
            "total_net_output_bytes": self.bytes_written,
            "total_net_repl_input_bytes": self.bytes_read_from_primary,
            "total_net_repl_output_bytes": self.bytes_written_to_replicas,
            **self._rates,
        }
