cimport cython

from starling.cluster.store.table cimport View, Words
from starling.cluster.store.values.large cimport Large


@cython.no_gc
cdef class Packed(View):
    cdef Words* _words(self) noexcept
    cdef Words* _resize(self, Py_ssize_t end) except NULL

    cpdef Large large(self)
    cpdef Large enlarge(self, object members, object order=*)
    cpdef bint is_marked(self) noexcept
    cpdef mark(self)
    cpdef Py_ssize_t end(self) noexcept
    cpdef Py_ssize_t count(self) noexcept
    cpdef list words(self)
    cpdef dict pairs(self)
    cpdef Py_ssize_t place(self, Py_ssize_t index) noexcept
    cpdef Py_ssize_t after(self, Py_ssize_t place) noexcept
    cpdef object word(self, Py_ssize_t place)
    cpdef double number(self, Py_ssize_t place) noexcept
    cpdef Py_ssize_t find(self, bytes text, int step) noexcept
    cpdef bint splice(self, Py_ssize_t place, Py_ssize_t gone, object words) except -1
    cpdef bint drop(self, bytes text, int words) except -1
    cpdef Py_ssize_t rank_of(self, double score, bytes member, bint behind) noexcept
    cpdef list scored(self, Py_ssize_t start, Py_ssize_t stop)
