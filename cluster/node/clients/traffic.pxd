cimport cython


@cython.final
cdef class Traffic:
    cdef public long long reads, writes, bytes_read, bytes_written
    cdef public long long bytes_read_from_primary, bytes_written_to_replicas
    cdef object _samples, _rates, _inputs, _outputs

    cpdef count_primary_read(self, Py_ssize_t size_bytes)
