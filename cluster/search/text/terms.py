"""The words or tags of one field, in order, with their documents and frequencies."""

from __future__ import annotations

from collections.abc import Callable

from pyroaring import BitMap

from starling.cluster.search.query.tree import Pattern
from starling.cluster.search.steps import Steps
from starling.cluster.search.text.patterns import Matcher
from starling.cluster.search.text.postings import Postings, shrunk
from starling.cluster.search.text.sorted_words import SortedWords
from starling.cluster.spec.errors import CommandError

MAX_EXPANSIONS = 100_000
_WORDS_PER_STEP = 500
_WORD_BYTES = 40


class Terms:
    def __init__(self) -> None:
        self.postings = Postings()
        self._repeats: list[Postings] = []
        """The nth has a word's documents in which bit n of its repeats is set. Most words have no repeats."""
        self.words = SortedWords()
        self._bytes = self._additions = 0
        self._expanded: tuple[object, list[bytes]] | None = None
        """The last pattern with `_additions` at its start, and its words, which scores need again."""

    def add(self, word: bytes, id_: int, count: int) -> None:
        """The document has the word `count` times, and must not have had it."""
        known = len(self.postings.by_word)
        self.postings.add(word, id_)
        if len(self.postings.by_word) > known:
            self.words.add(word)
            self._additions += 1
            self._bytes += _WORD_BYTES + len(word)
        count -= 1
        while count >> len(self._repeats):
            self._repeats.append(Postings())
        for postings in self._repeats:
            if count & 1:
                postings.add(word, id_)
            count >>= 1

    def frequencies(self, word: bytes, weight: float) -> list[tuple[BitMap, float]]:
        """Returns sets of ids. A document's frequency is the sum of the amounts of those that have it."""
        found = [(self.postings.get(word), weight)]
        for postings in self._repeats:
            if word in postings.by_word:
                found.append((postings.get(word), weight))
            weight *= 2
        return found

    def union(self, words: list[bytes]) -> Steps[BitMap]:
        """Like Postings.any_of()."""
        found = self.postings.any_of(words[:_WORDS_PER_STEP])
        for start in range(_WORDS_PER_STEP, len(words), _WORDS_PER_STEP):
            yield
            found = found | self.postings.any_of(words[start : start + _WORDS_PER_STEP])
        return found

    def expand(self, pattern: Pattern) -> Steps[list[bytes]]:
        """Returns the words that match, in order. The caller folds the pattern, and leaves the list alone."""
        if pattern.kind == "exact":
            return [pattern.text] if pattern.text in self.postings.by_word else []
        state = pattern.text, pattern.kind, pattern.distance, pattern.limit, self._additions
        if self._expanded is not None and self._expanded[0] == state:
            return self._expanded[1]
        matcher, found = Matcher(pattern), []
        for count, words in enumerate(self.words.batches(matcher.prefix)):
            found += matcher.among(words)
            del found[pattern.limit :]
            if len(found) > MAX_EXPANSIONS:
                raise CommandError(f"ERR A pattern matches more than {MAX_EXPANSIONS} words or tags")
            if len(found) == pattern.limit:
                break
            if count:
                yield
        self._expanded = (state, found) if len(found) < _WORDS_PER_STEP else None
        return found

    def sweep(self, dead: BitMap, on_removed: Callable[[bytes], None] | None = None) -> Steps[None]:
        for words in self.words.batches():
            for word in words.copy():
                for postings in self._repeats:
                    if word in postings.by_word:
                        postings.sweep(word, dead)
                if not self.postings.sweep(word, dead):
                    self._bytes -= _WORD_BYTES + len(word)
                    self.words.remove(word)
                    if on_removed is not None:
                        on_removed(word)
            yield
        self._expanded = None
        for postings in (self.postings, *self._repeats):
            postings.by_word = shrunk(postings.by_word)

    def memory_bytes(self) -> int:
        return self._bytes + sum([each.memory_bytes() for each in (self.postings, *self._repeats)])

    def bitmap_bytes(self) -> int:
        return sum([each.bitmap_bytes for each in (self.postings, *self._repeats)])
