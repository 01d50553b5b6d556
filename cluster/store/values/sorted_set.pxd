cimport cython

from starling.cluster.store.values.large cimport LargeCollection
from starling.cluster.store.values.packed cimport Packed
from starling.cluster.store.values.ranges cimport ScoreRange
from starling.cluster.store.values.ranking cimport Ranking


@cython.final
@cython.no_gc
cdef class SortedSet(Packed):
    @cython.locals(large=LargeCollection, position=cython.Py_ssize_t, scores=dict)
    cpdef score(self, bytes member)
    @cython.locals(large=LargeCollection, is_converted=cython.bint)
    cpdef object set(self, bytes member, object score, object limits=*)
    @cython.locals(position=cython.Py_ssize_t, rank=cython.Py_ssize_t)
    cdef object _set_packed(self, bytes member, double score)
    @cython.locals(scores=dict, order=Ranking)
    cdef object _set_large(self, LargeCollection large, bytes member, object score)
    @cython.locals(large=LargeCollection)
    cpdef list slice(self, Py_ssize_t start, Py_ssize_t stop, bint reverse=*)
    @cython.locals(large=LargeCollection)
    cpdef list names(self, Py_ssize_t start, Py_ssize_t stop, bint reverse=*)
    @cython.locals(start=cython.Py_ssize_t, stop=cython.Py_ssize_t)
    cpdef tuple score_bounds(self, ScoreRange scores)
    @cython.locals(large=LargeCollection)
    cdef Py_ssize_t _rank(self, double score, bytes member=*, bint inclusive=*) except -1
    cdef Py_ssize_t _from(self, double score) except -1
    cdef Py_ssize_t _above(self, double score) except -1
