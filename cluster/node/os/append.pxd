cimport cython

from starling.cluster.node.os.append_write cimport write_buffer


cdef class OsAppendFile:
    cdef public object _calls, _in_background, _lock
    cdef public bint _is_torn, _is_closed, _is_direct
    cdef public int _descriptor, _syncs
    cdef public long long size_bytes

    @cython.locals(written=Py_ssize_t, size=Py_ssize_t)
    cpdef write(self, object data)
