"""The findings in `starling top`: a headline, a few lines above the table, and a screen with the remedies."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import ClassVar

from rich.text import Text
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import VerticalScroll
from textual.screen import ModalScreen
from textual.widgets import Footer, Static

from starling.tools.lib.console.units import counted
from starling.tools.lib.health.findings import Finding, Severity, of_kinds, worst
from starling.tools.lib.health.slots import MIGRATION_RUNNING

_SHOWN_MAX = 3
_REFRESH_S = 1.0
_STYLES = {
    Severity.CRITICAL: "bold white on red",
    Severity.ERROR: "bold red",
    Severity.WARNING: "bold yellow",
    Severity.INFO: "bold cyan",
}


def headline(findings: Sequence[Finding] | None) -> Text:
    if findings is None:
        return Text("checking", "dim")
    severity = worst(findings)
    if severity is Severity.INFO:
        is_moving = of_kinds(findings, MIGRATION_RUNNING)
        return Text("moving slots", _STYLES[severity]) if is_moving else Text("healthy", "bold green")
    count = counted(sum(each.severity is severity for each in findings), severity.label)
    return Text("needs an operator" if severity is Severity.CRITICAL else count, _STYLES[severity])


def brief(findings: Sequence[Finding]) -> Text:
    more = f"{len(findings) - _SHOWN_MAX} more, and " if findings[_SHOWN_MAX:] else ""
    hint = Text(f"Press d for {more}the remedies.", "dim")
    return Text("\n").join([*map(_title, findings[:_SHOWN_MAX]), hint])


def _title(finding: Finding) -> Text:
    severity = finding.severity.label, _STYLES[finding.severity]
    return Text.assemble(severity, " ", (finding.kind.code, "bold"), f": {finding.sentence}")


def _in_full(finding: Finding) -> Text:
    text = _title(finding)
    for index, remedy in enumerate(finding.remedies):
        label = "Then" if remedy.follows else "Or" if index else "Do"
        text.append(f"\n  {label}: {remedy.action}{':' if remedy.command else '.'}")
        text.append(remedy.may_lose and f"\n      This loses {remedy.may_lose}.", "red")
        text.append(remedy.command and f"\n      {remedy.full_command}", "cyan")
    return text


class FindingsScreen(ModalScreen[None]):
    """Lists all current findings with their remedies."""

    DEFAULT_CSS = "FindingsScreen VerticalScroll { padding: 0 1; background: $background; }"
    BINDINGS: ClassVar[list[BindingType]] = [Binding("escape,d,q", "dismiss", "back")]

    def __init__(self, findings: Callable[[], Sequence[Finding]]) -> None:
        super().__init__()
        self._findings = findings
        self._pane = Static()

    def compose(self) -> ComposeResult:
        yield VerticalScroll(self._pane)
        yield Footer()

    def on_mount(self) -> None:
        self._show()
        self.set_interval(_REFRESH_S, self._show)

    def _show(self) -> None:
        self._pane.update(Text("\n\n").join(map(_in_full, self._findings())) or "No findings.")
