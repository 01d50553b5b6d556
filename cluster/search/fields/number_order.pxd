cimport cython

from starling.cluster.search.bitmaps cimport bitmap_of, united

cdef object bisect_left, bisect_right


@cython.final
@cython.no_gc
cdef class Block:
    cdef readonly object ids, members, numbers

    cpdef span(self, low, high)


@cython.final
cdef class NumberOrder:
    cdef readonly list _blocks, _lowest
    cdef Py_ssize_t _entries

    @cython.locals(at=Py_ssize_t, block=Block)
    cpdef add(self, number, id_)
    cpdef list blocks(self, low, high)
