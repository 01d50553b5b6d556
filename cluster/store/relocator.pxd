from cpython.object cimport PyObject


cdef class Relocator:
    cdef public long long hits, misses, key_hits, key_misses, step_work
    cdef long long budget  # the work that is left for this step

    cdef bint is_misplaced(self, const void* block) noexcept
    cdef bint should_move(self, const void* block) noexcept
    cdef void count_move(self, Py_ssize_t size) noexcept
    cdef void* move(self, void* block, Py_ssize_t size) noexcept
    cdef void* relocated(self, void* block, Py_ssize_t size) noexcept
    cdef bint relocate_object(self, PyObject** reference) except -1
