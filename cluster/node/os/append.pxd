cimport cython

from starling.cluster.node.attachment cimport Attachment
from starling.cluster.node.os.append_write cimport write_buffer
from starling.cluster.node.os.store_calls cimport StoreJob
from starling.cluster.node.os.store_thread cimport StoreThread, StoreThreads


cdef class OsAppendFile:
    cdef public object _calls, _in_background, _lock
    cdef StoreThreads _threads
    cdef StoreThread _thread
    cdef object _stored
    cdef list _attachments
    cdef public bint _is_torn, _is_closed, _is_direct
    cdef public int _descriptor, _syncs
    cdef public long long size_bytes

    @cython.locals(written=Py_ssize_t, size=Py_ssize_t)
    cpdef write(self, object data)
    @cython.locals(thread=StoreThread, job=StoreJob, each=Attachment)
    cpdef store_soon(self, bytearray data, list attachments, object done)
    @cython.locals(job=StoreJob, number=cython.int, size_bytes=Py_ssize_t,
                   attachments=list, each=Attachment, index=cython.int)
    cpdef _store_ended(self)
    cpdef bint _is_ready(self) except -1
    cpdef _attachment_ended(self, Attachment attachment, int error_number)
    cpdef _begin_sync(self)
    @cython.locals(is_unused=cython.bint)
    cpdef _end_sync(self)


@cython.locals(file=OsAppendFile)
cdef OsAppendFile _file_of(Attachment attachment)
