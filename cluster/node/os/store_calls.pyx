"""Cython version of store_calls.py. Its thread never takes the GIL, which a busy event loop rarely releases."""

from cpython.bytearray cimport PyByteArray_AS_STRING
from libc.errno cimport EINTR, errno
from libc.limits cimport INT_MAX
from posix.unistd cimport read, write

# These follow sync_data() in system.py and set_synced_size() in file_calls.py.
cdef extern from * nogil:
    """
    #include <errno.h>
    #include <fcntl.h>
    #include <stdio.h>
    #include <unistd.h>
    #ifdef __linux__
    #include <sys/xattr.h>
    #endif

    static int starling_sync_data(int descriptor) {
    #ifdef F_FULLFSYNC
        if (!fcntl(descriptor, F_FULLFSYNC)) return 0;
        if (errno != ENOTSUP && errno != ENOTTY && errno != EINVAL) return -1;
        return fsync(descriptor);
    #else
        return fdatasync(descriptor);
    #endif
    }

    static void starling_set_synced_size(int descriptor, long long size) {
    #ifdef __linux__
        char text[24];
        fsetxattr(descriptor, "user.starling.synced", text, snprintf(text, sizeof text, "%016lld", size), 0);
    #endif
    }
    """
    int sync_data "starling_sync_data" (int descriptor)
    void set_synced_size "starling_set_synced_size" (int descriptor, long long size)


cdef class StoreJob:
    def __init__(self):
        self.descriptor = -1
        self.data = bytearray()

    @property
    def data(self):
        return self._data

    @data.setter
    def data(self, bytearray data not None):
        self._data, self._start, self._length = data, PyByteArray_AS_STRING(data), len(data)

    cpdef attach(self, list writes):
        cdef bytearray data
        cdef int descriptor
        if len(writes) > 2:
            raise ValueError("too many attachments")
        self._attachments, self._append_count = writes, 0
        for descriptor, data in writes:
            self._appends[self._append_count] = Append(descriptor, 0, PyByteArray_AS_STRING(data), len(data))
            self._append_count += 1

    cpdef int attachment_error(self, int index) except -1:
        return self._appends[index].error_number

    def serve(self, int channel):
        cdef char signal
        cdef Py_ssize_t count
        with nogil:
            while True:
                count = read(channel, &signal, 1)
                if count == 1:
                    self.error_number = self._run()
                    write(channel, &signal, 1)
                elif count == 0 or errno != EINTR:
                    break

    cdef int _run(self) noexcept nogil:
        cdef int index, error_number
        cdef Append *append
        self.is_written = False
        error_number = _write(self.descriptor, self._start, self._length)
        if error_number:
            return error_number
        self.is_written = True
        if sync_data(self.descriptor):
            return errno
        set_synced_size(self.descriptor, self.size_bytes)
        for index in range(self._append_count):
            append = &self._appends[index]
            append.error_number = _write(append.descriptor, append.start, append.length)
        return 0


cdef int _write(int descriptor, const char *start, Py_ssize_t length) noexcept nogil:
    cdef Py_ssize_t written = 0, count
    while written < length:
        count = write(descriptor, start + written, min(length - written, INT_MAX))  # macOS refuses more.
        if count < 0 and errno != EINTR:
            return errno
        written += max(count, 0)
    return 0
