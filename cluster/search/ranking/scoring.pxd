cimport cython

from starling.cluster.search.bitmaps cimport Ids, Numbers, block_of
from starling.cluster.search.budget cimport Budget
from starling.cluster.search.indexing.snapshot cimport Snapshot
from starling.cluster.search.ranking.clauses cimport Clause, ClauseBuilder
from starling.cluster.search.ranking.scorers cimport Scorer, single
from starling.cluster.search.text.corpus cimport Corpus
from starling.cluster.search.text.occurrences cimport Reader

cdef object _ZERO, _ZERO_ID
cdef Py_ssize_t _IDS_PER_WORK


@cython.final
cdef class _Block:
    cdef Ids ids
    cdef Numbers _lengths, _frequencies
    cdef unsigned int[::1] _touched, _counted_for
    cdef public unsigned int pattern
    cdef Scorer _scorer

    @cython.locals(at=Py_ssize_t)
    cdef _gather(self, Numbers lengths)
    @cython.locals(touched=Py_ssize_t)
    cpdef Py_ssize_t add_word(self, Clause word, among, double weight, scores) except -1
    cpdef add_condition(self, among, double weight, scores)
    cdef Ids _array_of(self, ids)
    @cython.locals(ids=Ids, frequencies=Numbers, at=size_t, span=size_t, index=size_t)
    cdef Py_ssize_t _count(self, Ids hits, double amount, Py_ssize_t touched) except -1
    @cython.locals(index=size_t, at=size_t)
    cdef _score(self, size_t touched, double weight, Numbers scores)


@cython.final
cdef class Ranking:
    cdef Snapshot _snapshot
    cdef Budget _budget
    cdef bint _is_constant
    cdef str _name
    cdef Corpus _corpus
    cdef Scorer _scorer
    cdef Reader _reader
    cdef Clause _root
    cdef readonly long long _size_bytes, block_ids

    @cython.locals(at=Py_ssize_t, id_=Py_ssize_t)
    cdef Py_ssize_t _normalize(self, _Block block, Numbers scores, Py_ssize_t start) except -1
