cimport cython


cdef struct Item:
    double score
    void* member  # a bytes object


cdef struct Block:
    Item* items
    int count, capacity


@cython.final
cdef class Ranking:
    cdef Block* _blocks  # no block is empty
    cdef int _used, _capacity
    cdef Py_ssize_t _count

    cpdef add(self, double score, bytes member)
    cpdef bytes remove(self, double score, bytes member)
    cpdef Py_ssize_t rank(self, double score, bytes member=*, bint inclusive=*) noexcept
    cpdef list slice(self, Py_ssize_t start, Py_ssize_t stop, bint reverse=*)
    cpdef list names(self, Py_ssize_t start, Py_ssize_t stop, bint reverse=*)
    cdef list _listed(self, Py_ssize_t start, Py_ssize_t stop, bint reverse, bint scored)
    cdef int _find(self, double score, bytes member, bint inclusive, int* index) noexcept
    cdef int _insert_block(self, int at) except -1
    cdef void _drop(self, int at, int start, int stop) noexcept
