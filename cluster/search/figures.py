"""The figures of FT.INFO, for one node or added up over the shards."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from itertools import chain
from typing import TYPE_CHECKING, NamedTuple

from starling.cluster.search.collecting.pages import DAMAGED
from starling.cluster.spec.errors import CommandError

if TYPE_CHECKING:
    from starling.cluster.search.indexing.index import Index

_HIGHEST = b"uses", b"last_sweep_ns"
"""These are not added up. One query uses every shard."""


class Figures(NamedTuple):
    """They travel by name, so that later releases can add some. The name of a text begins with a colon."""

    counts: Counter[bytes]
    texts: dict[bytes, bytes]

    @classmethod
    def of(cls, index: Index, documents: int) -> Figures:
        figures = cls(Counter({b"documents": documents} | _counts(index)), {})
        for field, failures in [(None, index.contents.failures), *index.contents.field_failures.items()]:
            if failures.count:
                count, message, key = _failure_names(field)
                figures.counts[count] = failures.count
                figures.texts.update({message: failures.message.encode(errors="replace"), key: failures.key})
        return figures

    def failures(self, field: bytes | None = None) -> tuple[int, bytes, bytes]:
        """Returns the count, and the last message and key of one node, for a field or the whole index."""
        count, message, key = _failure_names(field)
        return self.counts[count], self.texts.get(message, b"N/A"), self.texts.get(key, b"N/A")

    def encode(self) -> Iterable[bytes]:
        return chain(*((name, b"%d" % count) for name, count in self.counts.items()), *self.texts.items())

    @classmethod
    def merge(cls, parts: Iterable[tuple[str, list[bytes]]]) -> Figures:
        """Takes node ids and encoded figures. Each part has its own documents, but its whole node's sizes."""
        total, seen = cls(Counter(), {}), set()
        try:
            for node_id, chunks in sorted(parts):
                for name, text in zip(chunks[::2], chunks[1::2], strict=True):
                    if name.startswith(b":"):
                        total.texts[name] = text
                    elif name in _HIGHEST:
                        total.counts[name] = max(total.counts[name], int(text))
                    elif name == b"documents" or node_id not in seen:
                        total.counts[name] += int(text)
                seen.add(node_id)
        except ValueError:
            raise CommandError(DAMAGED) from None
        return total


def _failure_names(field: bytes | None) -> list[bytes]:
    return [name if field is None else b"%b %b" % (name, field) for name in (b"failures", b":error", b":key")]


def _counts(index: Index) -> dict[bytes, int]:
    contents, text = index.contents, index.contents.text
    sizes = [(field.kind, contents.fields[field.name].memory_bytes()) for field in index.schema.fields]
    word_bytes = 0 if text is None else text.vocabulary.memory_bytes()
    corpus_bytes = 0 if text is None else text.corpus.memory_bytes()
    done, total = index.progress()
    return {
        b"ids": len(contents.keys),
        b"live_ids": len(contents.live),
        b"terms": 0 if text is None else len(text.vocabulary.numbers),
        b"records": sum(each.records() for each in contents.fields.values()),
        b"inverted_bytes": sum(size for kind, size in sizes if kind != "VECTOR") - corpus_bytes,
        b"vector_bytes": sum(size for kind, size in sizes if kind == "VECTOR"),
        b"offset_bytes": corpus_bytes - word_bytes,
        b"table_bytes": contents.table_bytes(),
        b"sortable_bytes": sum(each.memory_bytes() for each in contents.sort_texts.values()),
        b"key_bytes": contents.ids.memory_bytes(),
        b"word_bytes": word_bytes,
        b"total_bytes": index.memory_bytes(),
        b"indexing_ns": index.indexing_ns,
        b"builds": int(index.is_building()),
        # FT.INFO divides the sums of these two. An index without documents is complete too.
        b"scanned_slots": done if index.is_building() else done or 1,
        b"slots": total or 1,
        b"uses": index.uses,
        b"deletions": len(index.deletions),
        b"sweeps": index.sweeps.count,
        b"swept_bytes": index.sweeps.freed_bytes,
        b"sweeps_ns": index.sweeps.total_ns,
        b"last_sweep_ns": index.sweeps.last_ns,
    }
