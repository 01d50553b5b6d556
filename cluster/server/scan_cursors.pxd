cimport cython

cdef int _MISSES_MAX, _MISS_BITS, _LOW_BITS


@cython.final
cdef class ScanCursors:
    cdef unsigned long long _order
    cdef object _moves

    @cython.locals(moves=cython.int)
    cpdef Py_ssize_t fingerprint(self, int slot) except -1
    @cython.locals(size=cython.int, one=cython.ulonglong, fingerprint=cython.ulonglong)
    cpdef Py_ssize_t cursor(self, int slot, long long position, int bits) except -1
    @cython.locals(rest=cython.ulonglong, one=cython.ulonglong)
    cpdef Py_ssize_t position(self, int slot, unsigned long long cursor, int bits) except -1


cpdef bint awaits_other_node(unsigned long long cursor, long long position) except -1
