"""SORT and SORT_RO: sort a list, set or sorted set by its elements or by weights in other keys.

Source: https://redis.io/docs/latest/commands/sort/
"""

from __future__ import annotations

from math import inf
from typing import Final

from starling.cluster.commands.arguments import parse_double
from starling.cluster.commands.overwrites import overwrite
from starling.cluster.commands.tokens import int64, is_option
from starling.cluster.core.slots.routing import TRY_AGAIN
from starling.cluster.server.context import Context
from starling.cluster.session.session import SEVERAL_SLOTS, Kind
from starling.cluster.spec.command import COMMANDS, command
from starling.cluster.spec.errors import SYNTAX, WRONG_TYPE, CommandError
from starling.cluster.spec.shard_limits import SORT_PATTERN
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.list import List
from starling.cluster.store.values.scored_list import ScoredList
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.signals import handle_signals
from starling.cluster.store.values.sorted_set import SortedSet
from starling.protocol.keyslot import key_slot
from starling.protocol.nan import is_nan
from starling.protocol.pattern_slot import slot_of_pattern
from starling.protocol.resp.types import Reply

_OPTION_ARG_COUNTS: Final = {b"limit": 2, b"by": 1, b"get": 1, b"store": 1}
_C_SPACES = b" \t\n\v\f\r"
_NO_WEIGHT = "ERR One or more scores can't be converted into double"
_PARTIAL_RATIO = 8
_CANDIDATES_MIN = 16
"""With a LIMIT that ends within the first eighth, only the candidates for it are sorted."""
_SIGNAL_LOOKUPS = 4096


class _Pattern:
    """A BY or GET pattern, such as `weight_*`, `object_*->field` or `#`."""

    def __init__(self, database: Keyspace, pattern: bytes) -> None:
        self._database = database
        self._is_element = pattern == b"#"
        self._before, star, self._after = pattern.partition(b"*")
        self._has_key = bool(star) and b"\0" not in self._before
        end, _arrow, self._field = self._after.partition(b"->")
        if self._field:
            self._after = end
        self._lookups = 0

    def find(self, element: bytes) -> bytes | None:
        """Substitutes an element, and returns the value of the resulting key or hash field, or None."""
        if not self._has_key:
            return element if self._is_element else None
        self._lookups += 1
        if not self._lookups % _SIGNAL_LOOKUPS:
            handle_signals()
        key = self._before + element + self._after
        value = self._database.get(key)
        if self._field:
            if type(value) is ExpiringHash:
                value = self._database.without_expired_fields(key, value, [self._field], writes=False)
            return value.get(self._field) if isinstance(value, Hash) else None
        return bytes(value) if isinstance(value, (bytes, bytearray)) else None


class _SortOptions:
    """The parsed options of SORT."""

    def __init__(self) -> None:
        self.reverse = self.alpha = self.unsorted = False
        self.offset, self.limit = 0, -1
        self.by: _Pattern | None = None
        self.get: list[_Pattern] = []
        self.store: bytes | None = None

    def read(self, ctx: Context, args: tuple[bytes, ...], stores: bool) -> None:
        """Parses the options, with STORE only if `stores`. Raises CommandError."""
        pos = 0
        while pos < len(args):
            name, left = args[pos], len(args) - pos
            pos += 1
            if is_option(name, b"asc") or is_option(name, b"desc"):
                self.reverse = is_option(name, b"desc")
            elif is_option(name, b"alpha"):
                self.alpha = True
            elif is_option(name, b"limit") and left > 2:
                self.offset, self.limit = int64(args[pos]), int64(args[pos + 1])
                pos += 2
            elif left > 1:
                self._read_value(ctx, name, args[pos], stores)
                pos += 1
            else:
                raise CommandError(SYNTAX)

    def _read_value(self, ctx: Context, name: bytes, value: bytes, stores: bool) -> None:
        if stores and is_option(name, b"store"):
            self.store = value
        elif is_option(name, b"by"):
            self.by = _Pattern(ctx.db, value)
            if b"*" in value.partition(b"\0")[0]:
                _check_pattern_allowed(ctx, "BY", value)
            else:
                self.unsorted = True  # a later BY does not undo this, as in Redis
        elif is_option(name, b"get"):
            _check_pattern_allowed(ctx, "GET", value)
            self.get.append(_Pattern(ctx.db, value))
        else:
            raise CommandError(SYNTAX)

    def bounds(self, size: int) -> tuple[int, int]:
        """Returns the slice (start, stop) that LIMIT selects from `size` elements."""
        start = min(size, max(0, self.offset))
        return start, start + self.limit if 0 <= self.limit < size - start else size


def _check_pattern_allowed(ctx: Context, option: str, pattern: bytes) -> None:
    """Rejects a BY or GET pattern if it can lead to another shard, or if the user may not read all keys."""
    core = ctx.server.core
    if pattern != b"#" and ctx.session.kind is not Kind.PRIMARY:
        slot = key_slot(ctx.argv[1])
        if slot_of_pattern(pattern) != slot:
            if ctx.server.is_spread(ctx.db.index):
                raise CommandError(
                    f"ERR {option} option of SORT denied in Cluster mode when keys formed by the pattern may"
                    " be in different slots."
                )
            ctx.client.slot = SEVERAL_SLOTS
            ctx.server.shard_log.add(
                SORT_PATTERN, ctx.session.last_command, ctx.client, [ctx.argv[1], pattern]
            )
        if (
            core is not None
            and ctx.server.is_spread(ctx.db.index)
            and (slot in core.migrating or slot in core.importing or slot in core.slot_map.replicated_marks)
        ):
            # A key that is on the other node would count as missing, and the result would be wrong.
            raise CommandError(TRY_AGAIN)
    permissions = ctx.client.restricted_user
    if permissions is not None and not permissions.reads_every_key(COMMANDS[b"sort"], ctx.argv):
        raise CommandError(f"ERR {option} option of SORT denied due to insufficient ACL permissions.")


def _sort_keys(argv: list[bytes]) -> list[int]:
    """Returns the indexes of the source key and of the last STORE destination."""
    found, pos = [1], 2
    while pos < len(argv):
        name = argv[pos].lower()
        if name == b"store" and pos + 1 < len(argv):
            found = [1, pos + 1]
        pos += 1 + _OPTION_ARG_COUNTS.get(name, 0)
    return found if len(argv) > 1 else []


_SYNTAX = (
    "key [BY pattern:pattern@1] [offset_count=LIMIT {offset:integer count:integer}] [GET+ pattern:pattern@1]"
    " order=[ASC | DESC] sorting=[ALPHA]"
)
_COST = "O(N+M*log(M)) for N elements of which M are returned, O(N) without sorting"
_PATTERN_KEYS = "RO ACCESS @ unknown: unknown: # For BY and GET, which build key names from the elements"


@command("SORT", _SYNTAX + " [STORE destination:key@2]", group="generic", since="1.0.0",
         flags="WRITE DENYOOM MOVABLEKEYS", acl="SET SORTEDSET LIST DANGEROUS", complexity=_COST,
         keys=f"RO ACCESS; {_PATTERN_KEYS}; OW UPDATE @ unknown: unknown: # STORE may appear anywhere",
         key_finder=_sort_keys)  # fmt: skip
def sort(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Sorts the elements of a list, set or sorted set, and optionally stores the result."""
    return _sort(ctx, key, args, stores=True)


@command("SORT_RO", _SYNTAX, group="generic", since="7.0.0", flags="READONLY MOVABLEKEYS",
         acl="SET SORTEDSET LIST DANGEROUS", complexity=_COST, keys=f"RO ACCESS; {_PATTERN_KEYS}",
         key_finder=lambda argv: [1] if len(argv) > 1 else [])  # fmt: skip
def sort_ro(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Sorts the elements of a list, set or sorted set."""
    return _sort(ctx, key, args, stores=False)


def _sort(ctx: Context, key: bytes, args: tuple[bytes, ...], stores: bool) -> Reply:
    options = _SortOptions()
    options.read(ctx, args, stores)
    selected = _selected(ctx.db.get(key), options)
    if options.store is not None:
        return _store(ctx, options.store, selected, options)
    out = ctx.reply()
    out.array(selected.size() * max(1, len(options.get)))
    for position in range(selected.size()):
        if not options.get:
            selected.elements.write_member(out, selected.index(position))
        for pattern in options.get:
            out.value(pattern.find(selected.elements.member_at(selected.index(position))))
    return out.finish()


def _store(ctx: Context, key: bytes, selected: _Selection, options: _SortOptions) -> int:
    result = List()
    for position in range(selected.size()):
        element = selected.elements.member_at(selected.index(position))
        if not options.get:
            result.push_one(element, left=False)
        for pattern in options.get:
            result.push_one(pattern.find(element) or b"", left=False)
    size = len(result)
    # With BY and ALPHA, members of equal weight keep the order of their set, which differs between nodes.
    may_tie = options.by is not None and options.alpha
    # A Redis 7.0 cluster node that loads our AOF refuses the patterns.
    may_be_refused = ctx.server.is_sharded and (options.by is not None or len(options.get) > 0)
    if (may_tie or may_be_refused) and ctx.propagates():
        ctx.propagate_instead([[b"DEL", key], *([[b"RPUSH", key, *result]] if size else [])])
    if size:
        overwrite(ctx, key, result)
        ctx.changed(key, b"sortstore", size)
    elif ctx.db.discard(key):
        ctx.changed(key, b"del")
        ctx.count_deletions(1)
    return size


class _Selection:
    """The part [start, stop) of `elements` that SORT returns, backward if `reverse`. If the elements were
    sorted by other strings, `order` has those, and their origins are indexes into `elements`.
    """

    def __init__(self) -> None:
        self.elements = ScoredList()
        self.order: ScoredList | None = None
        self.start = self.stop = 0
        self.reverse = False

    def size(self) -> int:
        return self.stop - self.start

    def index(self, position: int) -> int:
        """Returns the index in `elements` of the result's element at `position`."""
        index = self.stop - 1 - position if self.reverse else self.start + position
        return index if self.order is None else self.order.origin_at(index)


def _selected(value: object, options: _SortOptions) -> _Selection:
    """Returns the elements of a list, set or sorted set in the order that SORT's options request, cut to
    LIMIT. Raises CommandError for another type or a non-numeric weight.
    """
    selected = _Selection()
    if value is None:
        return selected
    if not isinstance(value, (List, SortedSet, Set)):
        raise CommandError(WRONG_TYPE)
    if isinstance(value, SortedSet):
        value.convert()  # Redis converts the encoding here, and OBJECT ENCODING shows it
    size, elements, is_set = len(value), selected.elements, isinstance(value, Set)
    start, stop = options.bounds(size)
    if options.unsorted and not (is_set and options.store is not None):
        selected.stop, selected.reverse = stop - start, options.reverse and not is_set
        _collect(value, elements, size - stop if selected.reverse else start, stop - start)
        return selected
    selected.start, selected.stop = start, stop
    _collect(value, elements, 0, size)
    if options.alpha and not options.unsorted:
        selected.order = _alpha_keys(elements, options)
        selected.order.sort(options.reverse)
        return selected
    # An unsorted set gets no weights. It is still sorted, to store the same list on every replica.
    for index in range(size):
        elements.set_score(index, 0.0 if options.unsorted else _weight(elements, index, options.by))
    if size > _PARTIAL_RATIO * max(stop, _CANDIDATES_MIN):
        selected.elements = elements = _candidates(elements, max(stop, _CANDIDATES_MIN), options.reverse)
    elements.sort(options.reverse)
    return selected


def _candidates(elements: ScoredList, count: int, reverse: bool) -> ScoredList:
    """Returns a few times `count` elements that include the first `count` in sorted order."""
    kept, bound = ScoredList(), -inf if reverse else inf
    for index in range(elements.count):
        score = elements.score_at(index)
        if score >= bound if reverse else score <= bound:
            kept.add_from(elements, index)
            if kept.count == _PARTIAL_RATIO * count:
                kept.sort(reverse)
                ordered, kept = kept, ScoredList()
                for position in range(count):
                    kept.add_from(ordered, position)
                bound = kept.score_at(count - 1)
    return kept


def _collect(value: List | Set | SortedSet, into: ScoredList, start: int, count: int) -> None:
    if isinstance(value, Set):
        into.add_all(value.member_range(start, start + count), 0.0)
    else:
        value.collect(into, start, start + count)


def _alpha_keys(elements: ScoredList, options: _SortOptions) -> ScoredList:
    """Returns the strings by which ALPHA sorts the elements. Those whose BY key is missing sort first.

    Without STORE, strings are compared only up to their first NUL byte, as by strcoll in the C locale. With
    STORE, all bytes are compared, so that replicas compute the same list.
    """
    keys = ScoredList()
    for index in range(elements.count):
        element = elements.member_at(index)
        text = element if options.by is None else options.by.find(element)
        if text is None:
            keys.add(b"", 0.0)
        else:
            keys.add(text.partition(b"\0")[0] if options.store is None and 0 in text else text, 1.0)
    return keys


def _weight(elements: ScoredList, index: int, by: _Pattern | None) -> float:
    """Returns an element's numeric weight. A missing weight is 0."""
    if by is None:
        weight = elements.decimal_at(index)
        if not is_nan(weight):
            return weight
    element = elements.member_at(index)
    number = ((element if by is None else by.find(element)) or b"").partition(b"\0")[0]
    if not number:
        return 0.0
    try:
        return parse_double(number.lstrip(_C_SPACES))
    except ValueError:
        raise CommandError(_NO_WEIGHT) from None
