cimport cython

from starling.cluster.store.timeseries cimport words
from starling.cluster.store.timeseries.words cimport Integers

cdef Py_ssize_t _WORDS_PER_BATCH


@cython.final
cdef class Merger:
    cdef bytearray _rows, _heap
    cdef long long _sign
    cdef Py_ssize_t _size

    @cython.locals(heap=Integers, source=Integers, start=Py_ssize_t, end=Py_ssize_t, at=Py_ssize_t)
    cdef _build_heap(self, list ends)
    @cython.locals(batch=bytearray, count=Py_ssize_t)
    cpdef bytearray next_batch(self)
    @cython.locals(heap=Integers, source=Integers, count=Py_ssize_t, at=Py_ssize_t)
    cdef Py_ssize_t _fill(self, Integers out, Py_ssize_t count_max) except -1


@cython.locals(time=cython.longlong, position=cython.longlong, end=cython.longlong, child=Py_ssize_t)
cdef void _sift_down(Integers heap, Py_ssize_t size, Py_ssize_t at) noexcept
cdef bint _precedes(Integers heap, Py_ssize_t at, long long time, long long position) noexcept
cdef void _put(Integers heap, Py_ssize_t at, long long time, long long position, long long end) noexcept
