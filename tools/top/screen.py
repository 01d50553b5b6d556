"""The screen of `starling top`: the findings, a table of the nodes, and the latest events."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cache
from threading import Thread
from typing import ClassVar

from rich.text import Text
from textual.app import App, ComposeResult
from textual.binding import Binding, BindingType
from textual.geometry import Size
from textual.screen import ModalScreen
from textual.widgets import DataTable, Footer, Static

from starling.ctrl_c import EXIT_CODE
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.findings import Finding
from starling.tools.lib.live import actions
from starling.tools.lib.live.autopilot import AutopilotSummary, summarize
from starling.tools.lib.live.monitor import ClusterMonitor
from starling.tools.lib.live.names import names_in_text
from starling.tools.lib.live.rows import NodeRow, rows_of
from starling.tools.lib.monitoring.timeline import ClusterEvent, EventFormatter, describe_event
from starling.tools.lib.nodes.topology import Member
from starling.tools.top.findings import FindingsScreen, brief, headline
from starling.tools.top.table import COLUMNS, ZONE, Column, layouts, ordered, short

_REFRESH_S = 0.5
_EVENT_WIDTH_MIN = 40
# These styles have a background colour, so that they also stand out on the selected row.
_BAD = "bold white on red"
_WARNING = "bold black on yellow"
_TRANSIENT_STATES = {"PFAIL", "loading", "syncing"}
_AUTOPILOT_STYLES = {"good": "bold green", "busy": "bold cyan", "warn": _WARNING}
_DEFAULT_SORT = next(column for column in COLUMNS if column.title == "role")
_NO_EVENTS = "no events: only Starling nodes record them"


class ConfirmDialog(ModalScreen[bool]):
    """A confirmation dialog. Any key other than `y` means no."""

    DEFAULT_CSS = """
    ConfirmDialog { align: center middle; }
    ConfirmDialog Static { width: auto; max-width: 90%; padding: 1 2; border: round $warning; }
    """

    def __init__(self, text: str) -> None:
        super().__init__()
        self._text = text

    def compose(self) -> ComposeResult:
        yield Static(Text.assemble(self._text, "\n\n", ("y", "bold"), " yes   ", ("n", "bold"), " no"))

    def on_key(self, event: object) -> None:
        self.dismiss(getattr(event, "key", "") == "y")


class Top(App[None]):
    """The Textual application. Background threads poll its data, so a hung node never blocks it."""

    ENABLE_COMMAND_PALETTE = False
    CSS = """
    #summary { height: 1; padding: 0 1; }
    #autopilot { height: auto; padding: 0 1; display: none; }
    #findings { height: auto; padding: 0 1; display: none; text-wrap: nowrap; text-overflow: ellipsis; }
    DataTable { height: auto; max-height: 60%; background: $background; scrollbar-size: 1 1; }
    #events { height: 1fr; padding: 1 1 0 1; }
    """
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("f", "ask('failover')", "fail over"),
        Binding("p", "ask('pause')", "pause"),
        Binding("w", "ask('wake')", "wake"),
        Binding("k", "ask('kill')", "kill"),
        Binding("a", "ask('toggle_autopilot')", "autopilot"),
        Binding("d", "details", "details"),
        Binding("s", "sort", "sort"),
        Binding("q", "quit", "quit"),
        Binding("ctrl+c", "quit", show=False, priority=True),
    ]

    def __init__(self, monitor: ClusterMonitor) -> None:
        super().__init__()
        self._monitor = monitor
        self._shown: tuple[list[ClusterEvent], Size, bool] | None = None
        self._columns: tuple[Column, ...] = COLUMNS
        self._sorted_by = _DEFAULT_SORT
        self._autopilot: AutopilotSummary | None = None
        self._findings: list[Finding] = []
        self._is_interrupted = False

    def interrupt(self) -> None:
        """Quits at the next refresh. A signal handler may call this."""
        self._is_interrupted = True

    def compose(self) -> ComposeResult:
        yield Static(id="summary")
        yield Static(id="autopilot")
        yield Static(id="findings")
        yield DataTable(cursor_type="row", cell_padding=0)
        yield Static(id="events")
        yield Footer()

    def on_mount(self) -> None:
        self._show_columns()
        self.refresh_nodes()
        self.set_interval(_REFRESH_S, self.refresh_nodes)

    def on_resize(self) -> None:
        self.call_after_refresh(self._show_events)

    @property
    def _table(self) -> DataTable[Text]:
        return self.screen_stack[0].query_one(DataTable)

    def _show_columns(self) -> None:
        self._table.clear(columns=True)
        for column in self._columns:
            style = "bold underline" if column is self._sorted_by else "dim"
            self._table.add_column(_cell(column, column.title, style), width=0, key=column.title)

    def refresh_nodes(self) -> None:
        """Redraws the summary line, the node table and the events from the latest polled data."""
        if not self.is_running:  # The timer can fire once more while the widgets are being removed.
            return
        if self._is_interrupted:
            self.exit(return_code=EXIT_CODE)
        rows, selected = rows_of(self._monitor), self._selected_id()
        if self._columns != (
            columns := _fitting_columns(rows, self.size.width - self._table.scrollbar_size_vertical)
        ):
            self._columns = columns
            by_title = {each.title: each for each in columns}
            self._sorted_by = by_title.get(self._sorted_by.title, by_title[_DEFAULT_SORT.title])
            self._show_columns()
        self._show_rows(ordered(rows, self._sorted_by), selected)
        self._show_autopilot(rows)
        self._show_findings()
        self.screen_stack[0].query_one("#summary", Static).update(_summary(self._monitor, rows), layout=False)
        self._show_events()

    def _show_autopilot(self, rows: list[NodeRow]) -> None:
        status = self._monitor.autopilot
        summary = summarize(status, rows, names_in_text(rows, {})) if status else None
        if summary != self._autopilot:
            self._autopilot = summary
            pane = self.screen_stack[0].query_one("#autopilot", Static)
            pane.display = summary is not None
            pane.update(_autopilot_text(summary) if summary else "")
            self.refresh_bindings()

    def _show_findings(self) -> None:
        if self._findings != (findings := self._monitor.findings or []):
            self._findings = findings
            pane = self.screen_stack[0].query_one("#findings", Static)
            pane.display = bool(findings)
            pane.update(brief(findings))

    def action_details(self) -> None:
        """Shows all findings with their remedies."""
        self.push_screen(FindingsScreen(lambda: self._findings))

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool:
        """Hides the autopilot's key unless the cluster manages itself."""
        return (action, parameters) != ("ask", ("toggle_autopilot",)) or self._autopilot is not None

    def _show_rows(self, rows: list[NodeRow], selected: str) -> None:
        """Updates the table, and keeps the same node selected even if its row has moved."""
        table = self._table
        if [row.id for row in rows] != [key.value for key in table.rows]:
            table.clear()
            for row in rows:
                table.add_row(*(_cell_of(row, column) for column in self._columns), key=row.id)
            if selected in table.rows:
                table.move_cursor(row=table.get_row_index(selected))
        for column, drawn in zip(self._columns, table.ordered_columns, strict=True):
            cells = [_cell_of(row, column) for row in rows]
            # Textual would measure the cells only when idle, and keep the lines that it has drawn until then.
            drawn.width = _width(column, cells)
            for row, cell in zip(rows, cells, strict=True):
                if table.get_cell(row.id, column.title) != cell:
                    table.update_cell(row.id, column.title, cell, update_width=True)

    def _show_events(self) -> None:
        pane = self.screen_stack[0].query_one("#events", Static)
        events, size, has_none = self._monitor.events, pane.content_size, self._monitor.events_unsupported
        if self._shown != (shown := (events, size, has_none)):
            self._shown = shown
            text = Text(_NO_EVENTS, "dim") if has_none else _latest(events, size, self._monitor.names)
            pane.update(text, layout=False)

    def _selected_id(self) -> str:
        table = self._table
        if not table.is_valid_row_index(table.cursor_row):
            return ""
        return table.coordinate_to_cell_key(table.cursor_coordinate).row_key.value or ""

    def action_sort(self) -> None:
        """Sorts the table by the next column."""
        self._sort_by(self._columns[(self._columns.index(self._sorted_by) + 1) % len(self._columns)])

    def on_data_table_header_selected(self, event: DataTable.HeaderSelected) -> None:
        """Sorts the table by the column whose header was clicked."""
        self._sort_by(self._columns[event.column_index])

    def _sort_by(self, column: Column) -> None:
        selected = self._selected_id()
        self._sorted_by = column
        self._show_columns()
        self._show_rows(ordered(rows_of(self._monitor), column), selected)

    def action_ask(self, name: str) -> None:
        """Runs the action `name`, such as "failover", on the selected node after asking for confirmation."""
        plan: Callable[[ClusterMonitor, Member], actions.Action] = getattr(actions, name)
        selected = self._selected_id()
        member = next((member for member in self._monitor.members if member.id == selected), None)
        if member is None:
            return
        try:
            action = plan(self._monitor, member)
        except AdminError as error:
            self.notify(str(error), severity="error", markup=False)
            return

        def act(is_wanted: bool | None) -> None:
            if is_wanted:
                # Use a daemon thread, because Textual would wait for one of its own workers when the user
                # quits.
                Thread(target=self._run, args=(action,), daemon=True).start()

        self.push_screen(ConfirmDialog(action.question), act)

    def _run(self, action: actions.Action) -> None:
        try:
            action.run()
        except AdminError as error:
            self.call_from_thread(self.notify, str(error), severity="error", markup=False)


def _fitting_columns(rows: list[NodeRow], width: int) -> tuple[Column, ...]:
    """Returns the fullest layout that shows the lag. The zone, which follows it, can be scrolled to."""

    @cache
    def width_of(column: Column) -> int:
        return _width(column, [_cell_of(row, column) for row in rows])

    choices = [*layouts(rows)]
    fitting = (each for each in choices if sum(width_of(one) for one in each if one is not ZONE) <= width)
    return next(fitting, choices[-1])


def _width(column: Column, cells: list[Text]) -> int:
    return max(cell.cell_len for cell in (_cell(column, column.title), *cells))


def _cell_of(row: NodeRow, column: Column) -> Text:
    text = column.text(row)
    if column.title != "state":
        return _cell(column, text)
    style = "green" if text == "ok" else _WARNING if text in _TRANSIENT_STATES else _BAD
    return Text.assemble(" ", (text, style), " " * (column.width_min - 1 - len(text)))


def _cell(column: Column, text: str, style: str = "") -> Text:
    """Returns a table cell, padded to separate it from its neighbours."""
    if column.is_number:
        return Text(text.rjust(max(len(column.title), 4) + 2), style)
    return Text(f" {text} ", style)


def _latest(events: list[ClusterEvent], size: Size, names: Mapping[str, str]) -> Text:
    """Renders as many of the latest events as fit in the pane, below their date header."""
    latest = events[-size.height :] if size.height else []
    described = [(event, describe_event(event, names)) for event in latest]
    while described:
        page = EventFormatter(max(size.width, _EVENT_WIDTH_MIN))
        lines = [line for event, text in described for line in page.lines(event, text)]
        if len(lines) <= size.height:
            return Text("\n".join(lines))
        described = described[1:]
    return Text()


def _autopilot_text(summary: AutopilotSummary) -> Text:
    text = Text.assemble("autopilot: ", (summary.state, _AUTOPILOT_STYLES[summary.tone]))
    text.append(f"   {summary.activity}\n")
    text.append(Text("   ").join(Text.assemble((f"{label} ", "dim"), fact) for label, fact in summary.facts))
    return text


def _summary(monitor: ClusterMonitor, rows: list[NodeRow]) -> Text:
    fields = monitor.reference_node.fields
    if monitor.all_unreachable:
        return Text("no node answers", _BAD)
    if not fields:
        return Text("querying the nodes ...", "dim")
    primaries = [row for row in rows if row.primary is None]
    keys = sum(row.keys or 0 for row in primaries)
    return Text.assemble(
        headline(monitor.findings),
        "   standalone" if monitor.is_standalone else "",
        f"   cluster_state:{fields['cluster_state']}" if "cluster_state" in fields else "",
        f"   {len(rows)} node{'s' * (len(rows) != 1)}",
        f"   {short(keys)} key{'s' * (keys != 1)}",
        f"   {short(sum(row.requests or 0 for row in primaries))} req/s",
    )
