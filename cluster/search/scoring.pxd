cimport cython

from starling.cluster.search.corpus cimport Corpus
from starling.cluster.search.occurrences cimport Part, Reader, spread

cdef int _BM25STD, _BM25, _TFIDF, _DOCNORM, _DISMAX
cdef double _K1, _K1_PLUS_1


@cython.final
cdef class _Scoring:
    cdef object _snapshot, _matched, _ids, _text
    cdef Corpus _corpus
    cdef Reader _reader
    cdef int _scorer
    cdef Py_ssize_t _documents, _parts
    cdef double _average, _factor, _share, _damping, _floor
    cdef list _highest
    cdef bint _varies

    @cython.locals(score=double)
    cdef bint _step(self, Part root, object ids, dict by_id) except -1
    cdef _restrict(self, Part part, object ids)
    @cython.locals(count=Py_ssize_t)
    cpdef _weigh(self, Part part, object postings)
    @cython.locals(length=double, score=double)
    cdef double _score(self, Part root, Py_ssize_t id_) except? -1
    @cython.locals(child=Part, frequency=double, total=double, score=double, takes_best=bint)
    cdef double _sum(self, Part part, Py_ssize_t id_) except? -1
