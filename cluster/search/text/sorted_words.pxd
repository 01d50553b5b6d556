cimport cython


@cython.final
cdef class SortedWords:
    cdef readonly list _pages, _starts
