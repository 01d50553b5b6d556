cimport cython

from starling.cluster.node.os.append_write cimport write_buffer
from starling.cluster.node.os.store_calls cimport StoreJob
from starling.cluster.node.os.store_thread cimport StoreThread, StoreThreads


cdef class OsAppendFile:
    cdef public object _calls, _in_background, _lock
    cdef StoreThreads _threads
    cdef StoreThread _thread
    cdef OsAppendFile _other
    cdef object _stored
    cdef public bint _is_torn, _is_closed, _is_direct
    cdef public int _descriptor, _syncs
    cdef public long long size_bytes

    @cython.locals(written=Py_ssize_t, size=Py_ssize_t)
    cpdef write(self, object data)
    @cython.locals(thread=StoreThread, job=StoreJob)
    cpdef store_soon(self, bytearray data, object other, object done)
    @cython.locals(job=StoreJob, other=OsAppendFile, number=cython.int, size_bytes=Py_ssize_t)
    cpdef _store_ended(self)
    cpdef _begin_sync(self)
    @cython.locals(is_unused=cython.bint)
    cpdef _end_sync(self)
