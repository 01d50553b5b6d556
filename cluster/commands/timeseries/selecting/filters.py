"""The filter expressions of label queries, such as `room=(study,kitchen)`."""

from __future__ import annotations

from starling.cluster.spec.errors import CommandError
from starling.cluster.store.timeseries.label_index import LabelIndex, Labels

_INVALID = "ERR TSDB: failed parsing labels"


class Filter:
    """Tests whether a series has a label with one of `values`, or with any value if that is None."""

    def __init__(self, text: bytes) -> None:
        name, sign, value = text.partition(b"=")
        is_negated = name.endswith(b"!")
        self.name: bytes = name[:-1] if is_negated else name
        if not (self.name and sign):
            raise CommandError(_INVALID)
        self.values: frozenset[bytes] | None = _parse_values(value) if value else None
        self.is_wanted = is_negated if self.values is None else not is_negated
        """The result of the test with which a series matches. `name=` asks for series without the label."""

    def matches(self, labels: Labels) -> bool:
        for at in range(0, len(labels), 2):
            if labels[at] == self.name and (self.values is None or labels[at + 1] in self.values):
                return self.is_wanted
        return not self.is_wanted

    def is_matcher(self) -> bool:
        """Returns whether the index can list the matching series."""
        return self.is_wanted and self.values is not None


def _parse_values(text: bytes) -> frozenset[bytes]:
    if not text.startswith(b"("):
        return frozenset((text,))
    values = text[1:-1].split(b",") if len(text) > 2 else []
    if not text.endswith(b")") or b"" in values:
        raise CommandError(_INVALID)
    return frozenset(values)


def parse_filters(texts: tuple[bytes, ...]) -> list[Filter]:
    filters, has_matcher = [], False
    for text in texts:
        each = Filter(text)
        filters.append(each)
        has_matcher = has_matcher or each.is_matcher()
    if not has_matcher:
        raise CommandError("ERR TSDB: please provide at least one matcher")
    return filters


def matches_all(filters: list[Filter], labels: Labels) -> bool:
    for each in filters:  # noqa: SIM110 - a generator is slow in the compiled build
        if not each.matches(labels):
            return False
    return True


def candidates(filters: list[Filter], index: LabelIndex) -> list[bytes]:
    """Returns the keys that match the most selective filter. A key may repeat."""
    best: list[dict[bytes, None]] = []
    best_count = -1
    for each in filters:
        if each.is_matcher():
            postings, count = [], 0
            for value in each.values or ():
                keys = index.keys_with(each.name, value)
                postings.append(keys)
                count += len(keys)
            if best_count < 0 or count < best_count:
                best, best_count = postings, count
    found: list[bytes] = []
    for keys in best:
        found += keys
    return found
