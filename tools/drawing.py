"""Checks for matplotlib, which plots need and which only the `sim` extra installs."""

from __future__ import annotations

from starling.tools.admin.client import AdminError


def require_matplotlib() -> None:
    """Raises AdminError if matplotlib is missing. Call it before a long run whose results will be plotted."""
    try:
        import matplotlib.figure  # noqa: F401
    except ImportError as error:
        raise AdminError("plots need matplotlib: pip install 'starling-kv[sim]'") from error
