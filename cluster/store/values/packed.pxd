cimport cython

from starling.cluster.store.table cimport CollectionView, PackedData
from starling.cluster.store.values.large cimport LargeCollection


@cython.no_gc
cdef class Packed(CollectionView):
    cdef PackedData* _packed(self) noexcept
    cdef PackedData* _resize(self, Py_ssize_t end) except NULL

    cpdef LargeCollection large(self)
    cpdef LargeCollection enlarge(self, object members, object order=*)
    cpdef bint is_converted(self) noexcept
    cpdef mark_converted(self)
    cpdef Py_ssize_t end(self) noexcept
    cpdef Py_ssize_t count(self) noexcept
    cpdef list packed_elements(self)
    cpdef dict pairs(self)
    cpdef Py_ssize_t position_of(self, Py_ssize_t index) noexcept
    cpdef Py_ssize_t next_position(self, Py_ssize_t position) noexcept
    cpdef object element_at(self, Py_ssize_t position)
    cpdef double score_at(self, Py_ssize_t position) noexcept
    cpdef Py_ssize_t find(self, bytes text, int step) noexcept
    cpdef bint replace_elements(self, Py_ssize_t position, Py_ssize_t removed, object elements) except -1
    cpdef bint remove_group(self, bytes text, int size) except -1
    cpdef Py_ssize_t packed_rank(self, double score, bytes member, bint inclusive) noexcept
    cpdef list scored(self, Py_ssize_t start, Py_ssize_t stop)
