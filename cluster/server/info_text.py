"""Formats the fields of INFO and CLIENT LIST as text."""

from __future__ import annotations

from collections.abc import Mapping


class InfoText:
    """Builds a text. INFO has a `name:value` line per field, and an empty line between sections."""

    def __init__(self) -> None:
        self._pieces: list[str] = []

    def section(self, title: str) -> None:
        self._pieces.append(f"\r\n# {title}\r\n" if self._pieces else f"# {title}\r\n")

    def add(self, name: str, value: object) -> None:
        self._pieces.append(f"{name}:{value}\r\n")

    def extend(self, fields: Mapping[str, object]) -> None:
        self._pieces += [f"{name}:{value}\r\n" for name, value in fields.items()]

    def take(self, fields: dict[str, str | int], defaults: Mapping[str, str | int]) -> None:
        """Adds the fields that `defaults` names, in its order, and removes them from `fields`."""
        for name, default in defaults.items():
            self.add(name, fields.pop(name, default))

    def fill(self, template: str, values: tuple[object, ...]) -> None:
        """Appends `template % values`. The only conversion is %s."""
        self._pieces.append(template % values)

    def encoded(self) -> bytes:
        """Returns the text. What was decoded with surrogateescape gets its original bytes back."""
        return "".join(self._pieces).encode(errors="surrogateescape")


def fixed(value: float, decimals: int) -> str:
    """Formats a number with this many decimals."""
    return f"{value:.{decimals}f}"
