cimport cython

from starling.cluster.search.bitmaps cimport Ids, Numbers
from starling.cluster.search.budget cimport Budget


@cython.final
cdef class Best:
    cdef object _keys
    cdef list _rows
    cdef tuple _last
    cdef Budget _budget
    cdef Py_ssize_t _count, _held_bytes, _texts, _text_bytes
    cdef bint _is_descending
    cdef double _floor

    @cython.locals(at=size_t)
    cpdef offer_scores(self, Ids ids, Numbers scores)
    @cython.locals(at=size_t)
    cpdef offer_keys(self, Ids ids, bytes after)
    @cython.locals(at=size_t, last=tuple)
    cpdef offer_values(self, Ids ids, value_of)
    cdef bint _precedes_last(self, size_t id_) except -1
    cdef _hold(self, Py_ssize_t rows)
    cdef _add(self, value, size_t id_)
