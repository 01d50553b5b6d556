"""Checks for matplotlib, which plots need and which only the `sim` extra installs."""

from __future__ import annotations

from starling.tools.lib.errors import AdminError


def require_matplotlib() -> None:
    """Raises AdminError if matplotlib is missing. Call it before a long run whose results will be plotted."""
    try:
        import matplotlib.figure  # noqa: F401
    except ImportError as error:
        # Starling is not on PyPI, so the command must not ask pip for it by name.
        advice = "pip install matplotlib (the extra starling-kv[sim])"
        raise AdminError(f"plots need matplotlib: {advice}") from error
