from libc.stdint cimport uint32_t, uint64_t

cpdef long long cell(bytearray cells, Py_ssize_t index) except -1
cpdef void set_cell(bytearray cells, Py_ssize_t index, uint32_t value) except *
cpdef long long increase(bytearray cells, Py_ssize_t index, uint64_t amount) except -1
cpdef Py_ssize_t find_pair(bytearray cells, uint32_t first, size_t start) except -2
cpdef bint set_to_sum(bytearray target, list sources, list weights) except -1
