cimport cython

cdef object _new, _unpack_header


cpdef object header_of(object data)
@cython.locals(found=list, at=Py_ssize_t)
cpdef list layers_of(bytearray data)
@cython.locals(data=bytearray, start=Py_ssize_t, header=bytes)
cpdef bytearray allocate(tuple plan)
