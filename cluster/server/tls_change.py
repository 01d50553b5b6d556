"""What loading the TLS files has changed for the cluster bus."""

from __future__ import annotations

from typing import NamedTuple


class TlsChange(NamedTuple):
    bus_error: str = ""
    """Why connections between nodes keep using the previous files, or "" if they use the new ones."""
    removes_ca: bool = False
    """Whether a CA is no longer trusted."""
    rejects_previous: bool = False
    """Whether that locks out the nodes which still have the previous files."""
