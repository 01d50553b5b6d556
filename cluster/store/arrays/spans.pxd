from starling.protocol.resp.builder cimport ReplyBuilder

cpdef int shift(bytearray data, Py_ssize_t at, Py_ssize_t distance) except -1
cpdef int overwrite(bytearray data, Py_ssize_t at, bytes text) except -1
cpdef bint contains(bytearray data, Py_ssize_t start, Py_ssize_t end, bytes text) noexcept
cpdef bytes span_text(bytearray data, Py_ssize_t start, Py_ssize_t end)
cpdef bytes lowercase(bytearray data, Py_ssize_t start, Py_ssize_t end)
cpdef int reply_span(ReplyBuilder out, bytearray data, Py_ssize_t start, Py_ssize_t end) except -1
cpdef bytes integer_text(long long value)
