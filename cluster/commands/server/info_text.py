"""Formats the fields of INFO as text."""

from __future__ import annotations

from collections.abc import Mapping


class InfoText:
    """Writes a `name:value` line per field, and an empty line between sections."""

    def __init__(self) -> None:
        self._lines: list[str] = []

    def section(self, title: str) -> None:
        self._lines.append(f"\r\n# {title}\r\n" if self._lines else f"# {title}\r\n")

    def add(self, name: str, value: object) -> None:
        self._lines.append(f"{name}:{value}\r\n")

    def extend(self, fields: Mapping[str, object]) -> None:
        self._lines += [f"{name}:{value}\r\n" for name, value in fields.items()]

    def encoded(self) -> bytes:
        """Returns the text. What was decoded with surrogateescape gets its original bytes back."""
        return "".join(self._lines).encode(errors="surrogateescape")


def fixed(value: float, decimals: int) -> str:
    """Formats a number with this many decimals."""
    return f"{value:.{decimals}f}"
