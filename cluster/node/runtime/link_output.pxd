cdef class LinkOutput:
    cpdef write(self, object data)
    cpdef Py_ssize_t unsent_bytes(self) except -1
    cdef Py_ssize_t put(self, object data, Py_ssize_t _size) except -1


cdef class _Adapter(LinkOutput):
    cdef object _link

    cpdef write(self, object data)
    cpdef Py_ssize_t unsent_bytes(self) except -1


cpdef LinkOutput output_of(object link)
