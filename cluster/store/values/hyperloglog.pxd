from libc.stdint cimport uint64_t

cpdef uint64_t murmur64a(object data, uint64_t seed) except? 0
cpdef bytearray new_sketch()
cpdef bytearray editable(object sketch)
cpdef bint is_sketch(object value) except -1
cpdef bint is_sparse(object sketch) except -1
cpdef bint add(bytearray sketch, object element, long long sparse_bytes_max) except -1
cpdef raise_all(bytearray sketch, object registers, long long sparse_bytes_max, bint dense=*)
cpdef to_dense(bytearray sketch)
cpdef bytearray merge(bytearray registers, object sketch)
cpdef object estimate(object sketch)
cpdef object estimate_registers(object registers)
cpdef object cached_estimate(object sketch)
cpdef cache_estimate(bytearray sketch, object value)
cpdef invalidate_estimate(bytearray sketch)
