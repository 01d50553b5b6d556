cimport cython

from starling.cluster.search.budget cimport Budget
from starling.cluster.search.indexing.snapshot cimport Snapshot
from starling.cluster.search.query.tree cimport And, Everything, Not, Optional, Or, Tags, Term
from starling.cluster.search.ranking.scorers cimport Scorer
from starling.cluster.search.text.corpus cimport Corpus
from starling.cluster.search.text.occurrences cimport Part, Reader


@cython.final
cdef class Clause(Part):
    cdef public double weight
    cdef public Py_ssize_t count
    cdef readonly list frequencies, words


@cython.final
cdef class ClauseBuilder:
    cdef Snapshot _snapshot
    cdef dict _matched, _counts
    cdef Scorer _scorer
    cdef Reader _reader
    cdef Budget _budget
    cdef readonly long long size_bytes

    cdef bint _should_yield(self) except -1
    @cython.locals(clause=Clause, corpus=Corpus)
    cdef Clause _word(self, Clause whole, tuple words, bint is_stem, Term term)
    cdef _weigh(self, Clause clause, Clause whole, postings, name)


cdef _close_group(Clause clause, node, bint reads_positions)
