"""Parses the arguments of FT.AGGREGATE."""

from __future__ import annotations

from dataclasses import field
from typing import NamedTuple

from starling.cluster.search.aggregation.values import printable
from starling.cluster.search.query.options import QueryOptions
from starling.cluster.spec.errors import CommandError
from starling.cluster.spec.option_kinds import LONG_MAX
from starling.cluster.spec.search_directives import UNLIMITED
from starling.protocol.values import mutable

MAX_ARGUMENTS = 4096
MAX_STAGES = 128
MAX_SORT_KEYS = 8
MAX_PIPELINE_BYTES = 65_536
_DEFAULT_SORTED_ROWS = 10
_NO_ARGUMENT = "Expected an argument, but none provided"


class Load(NamedTuple):
    """`paths` has the source of each new property, and is None for `LOAD *`."""

    paths: dict[bytes, bytes] | None


class Apply(NamedTuple):
    """A FILTER has no name."""

    text: bytes
    name: bytes | None


class Reduce(NamedTuple):
    function: bytes
    args: list[bytes]
    name: bytes


class Group(NamedTuple):
    names: list[bytes]
    reducers: list[Reduce]


@mutable
class Arrange:
    """SORTBY and LIMIT. `keys` has names, and whether each is descending. A `count` of 0 is the default."""

    keys: list[tuple[bytes, bool]] | None = None
    offset: int = 0
    count: int = 0

    def end(self) -> int:
        return self.offset + (self.count or _DEFAULT_SORTED_ROWS)


@mutable
class Request:
    options: QueryOptions
    stages: list[Load | Apply | Group | Arrange] = field(default_factory=list)
    adds_scores: bool = False
    only_counts: bool = False
    counted: range = range(0)
    """If the total counts the rows that pass a FILTER, the positions of that stage, and of those before it
    that see one row at a time.
    """
    cursor_count: int | None = None
    max_idle_ms: int = LONG_MAX

    def check_limits(self, most: int) -> None:
        if most < UNLIMITED and any(isinstance(each, Arrange) and each.count > most for each in self.stages):
            raise CommandError(f"LIMIT exceeds maximum of {most}")

    def find_counted(self) -> None:
        start = end = _end_of_last_filter(self.stages)
        while start and isinstance(self.stages[start - 1], (Load, Apply)):
            start -= 1
        self.counted = range(start, end)

    def can_stream(self) -> bool:
        """Whether it has a cursor, and each row depends on only one document. Scores depend on all."""
        has_rows = all(isinstance(each, (Load, Apply)) for each in self.stages)
        return self.cursor_count is not None and has_rows and not self.adds_scores


def _end_of_last_filter(stages: list[Load | Apply | Group | Arrange]) -> int:
    """Returns 0 if there is none, or a GROUPBY follows it."""
    end = 0
    for at, stage in enumerate(stages, 1):
        if isinstance(stage, Group):
            end = 0
        elif isinstance(stage, Apply) and stage.name is None:
            end = at
    return end


def parse_request(args: list[bytes]) -> Request:
    return RequestParser(args).parse()


def unsigned(text: bytes) -> int | None:
    return int(text) if len(text) < 20 and text.isdigit() else None


def bad_arguments(option: str, why: str) -> CommandError:
    return CommandError(f"Bad arguments for {option}: {why}")


class RequestParser:
    def __init__(self, args: list[bytes]) -> None:
        self._args = args
        self._at = self._taken = self._taken_bytes = 0
        self._request = Request(QueryOptions())
        self._empty_limit: Arrange | None = None

    def parse(self) -> Request:
        request = self._request
        while (start := self._at) < len(self._args):
            self._at = request.options.take(self._args, start)
            if self._at == start:
                self._option(self._next("<main>"))
        if len(request.stages) > MAX_STAGES:
            raise CommandError(f"A pipeline may have at most {MAX_STAGES} stages")
        if request.only_counts and (end := _end_of_last_filter(request.stages)):
            # LIMIT 0 0 must not hide rows from a later FILTER, which counts them.
            request.stages[:end] = [each for each in request.stages[:end] if each is not self._empty_limit]
        request.find_counted()
        return request

    def _option(self, option: bytes) -> None:
        request = self._request
        match option.upper():
            case b"LOAD":
                request.stages.append(Load(None if self._accept(b"*") else self._paths()))
            case b"APPLY":
                text = self._next("APPLY/FILTER")
                request.stages.append(Apply(text, self._next("AS") if self._accept(b"AS") else text))
            case b"FILTER":
                request.stages.append(Apply(self._next("APPLY/FILTER"), None))
            case b"GROUPBY":
                request.stages.append(self._group())
            case b"SORTBY":
                self._sort(self._arrange())
            case b"LIMIT":
                self._limit(self._arrange())
            case b"ADDSCORES":
                request.adds_scores = True
            case b"WITHCURSOR":
                self._cursor()
            case _:
                raise CommandError(
                    f"Unknown argument `{printable(option)}` at position {self._at} for <main>"
                )

    def _next(self, option: str) -> bytes:
        if self._at == len(self._args):
            raise bad_arguments(option, _NO_ARGUMENT)
        argument = self._args[self._at]
        self._at += 1
        self._taken += 1
        self._taken_bytes += len(argument)
        if self._taken > MAX_ARGUMENTS or self._taken_bytes > MAX_PIPELINE_BYTES:
            raise CommandError(
                f"A pipeline may have at most {MAX_ARGUMENTS} arguments and {MAX_PIPELINE_BYTES} bytes"
            )
        return argument

    def _accept(self, token: bytes) -> bool:
        is_next = self._at < len(self._args) and self._args[self._at].upper() == token
        self._at += is_next
        return is_next

    def _number(self, option: str, lowest: int = 0) -> int:
        text = self._next(option)
        if unsigned(text.removeprefix(b"-")) is None:
            raise bad_arguments(option, "Could not convert argument to expected type")
        if int(text) < lowest:
            raise bad_arguments(option, "Value is outside acceptable bounds")
        return int(text)

    def _counted(self, option: str) -> list[bytes]:
        return [self._next(option) for _ in range(self._number(option))]

    def _paths(self) -> dict[bytes, bytes]:
        remaining = self._counted("LOAD")[::-1]
        paths: dict[bytes, bytes] = {}
        while remaining:
            name = path = remaining.pop().removeprefix(b"@")
            if remaining and remaining[-1].upper() == b"AS":
                remaining.pop()
                if not remaining:
                    raise CommandError("LOAD path AS name - must be accompanied with NAME")
                name = remaining.pop()
            paths.setdefault(name, path)
        return paths

    def _group(self) -> Group:
        names, reducers = self._counted("GROUPBY"), []
        for text in map(printable, names):
            if not text.startswith("@"):
                raise bad_arguments("GROUPBY", f"Unknown property `{text}`. Did you mean `@{text}`?")
        while self._accept(b"REDUCE"):
            function = self._next("REDUCE")
            args = [each.removeprefix(b"@") for each in self._counted(printable(function))]
            default = (b"__generated_alias" + function + b",".join(args)).lower()
            reducers.append(Reduce(function, args, self._next("AS") if self._accept(b"AS") else default))
        return Group([name[1:] for name in names], reducers)

    def _arrange(self) -> Arrange:
        """As in Redis, SORTBY and LIMIT form one stage, at the first of them, until the next GROUPBY."""
        for stage in reversed(self._request.stages):
            if isinstance(stage, Arrange):
                return stage
            if isinstance(stage, Group):
                break
        self._request.stages.append(stage := Arrange())
        return stage

    def _sort(self, stage: Arrange) -> None:
        if stage.keys is not None:
            raise CommandError("Multiple SORTBY steps are not allowed. Sort multiple fields in a single step")
        stage.keys = []
        for argument in self._counted("SORTBY"):
            if argument.startswith(b"@"):
                stage.keys.append((argument[1:], False))
            elif stage.keys and argument.upper() in (b"ASC", b"DESC"):
                stage.keys[-1] = stage.keys[-1][0], argument.upper() == b"DESC"
            else:
                raise CommandError(f"MISSING ASC or DESC after sort field ({printable(argument)})")
        if len(stage.keys) > MAX_SORT_KEYS:
            raise CommandError(f"Cannot sort by more than {MAX_SORT_KEYS} fields")
        if self._accept(b"MAX"):
            stage.count = self._number("MAX")

    def _limit(self, stage: Arrange) -> None:
        if self._at + 2 > len(self._args):
            raise CommandError("LIMIT requires two arguments")
        offset, count = unsigned(self._next("LIMIT")), unsigned(self._next("LIMIT"))
        if offset is None or count is None:
            raise CommandError("LIMIT needs two numeric arguments")
        stage.offset, stage.count = offset, count
        if not count:
            self._request.only_counts, self._empty_limit = True, stage

    def _cursor(self) -> None:
        self._request.cursor_count = 1000
        while True:
            if self._accept(b"COUNT"):
                self._request.cursor_count = self._number("COUNT", 1)
            elif self._accept(b"MAXIDLE"):
                self._request.max_idle_ms = self._number("MAXIDLE", 1)
            else:
                return
