cimport cython

from starling.cluster.search.bitmaps cimport Ids
from starling.cluster.search.text.corpus cimport Corpus
from starling.cluster.search.text.occurrences cimport Part, Reader, spread
from starling.cluster.search.query.tree cimport And, Everything, Nearest, Not, Optional, Or, Tags, Term

cdef int _BM25STD, _BM25, _TFIDF, _DOCNORM, _DISMAX
cdef double _K1, _K1_PLUS_1

cdef double _single(number) except? -1


@cython.final
cdef class _Scoring:
    cdef object _snapshot, _ids, _text
    cdef dict _matched, _unfiltered
    cdef Corpus _corpus
    cdef Reader _reader
    cdef int _scorer
    cdef Py_ssize_t _documents, _parts, _hopeful_length, _bounded_from
    cdef double _average, _factor, _share, _damping, _floor
    cdef list _highest
    cdef bint _varies

    cdef _ordered_ids(self)
    @cython.locals(at=Py_ssize_t, id_=Py_ssize_t)
    cdef Py_ssize_t _step(self, Part root, Ids ids, Py_ssize_t start, dict by_id) except -1
    @cython.locals(score=double, length=Py_ssize_t)
    cdef _rank(self, Part root, Py_ssize_t id_, dict by_id, bint is_bounded)
    @cython.locals(child=Part, frequency=double, total=double)
    cdef double _ceiling(self, Part part, double damping) except? -1
    cdef double _damping_at(self, double length) except? -1
    cdef _restrict(self, Part part, object ids)
    @cython.locals(count=Py_ssize_t)
    cpdef _weigh(self, Part part, object postings)
    @cython.locals(length=double, score=double)
    cdef double _score(self, Part root, Py_ssize_t id_) except? -1
    @cython.locals(child=Part, frequency=double, total=double, score=double, takes_best=bint)
    cdef double _sum(self, Part part, Py_ssize_t id_) except? -1
