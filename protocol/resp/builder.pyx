# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of builder.py.

A builder that encodes writes RESP into its own buffer, and finish() returns the builder itself, which
writer.encode() copies to the client's output. Otherwise it builds ordinary reply values as builder.py does,
for callers that inspect the reply, such as scripts.
"""

cimport cython
from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_GET_SIZE, PyByteArray_Resize
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.string cimport memcpy, memmove

from starling.protocol.doubles cimport write_double
from starling.protocol.resp.primitives cimport HEADER_BYTES_MAX, digits, extend, write_bulk, write_header

from starling.protocol.resp import types

cdef object MapReply = types.MapReply, SetReply = types.SetReply, NULL_ARRAY = types.NULL_ARRAY
cdef object DoubleText = types.DoubleText

cdef enum:
    UNKNOWN = -1
    LARGE_BYTES = 1 << 20
    NUMBER_BYTES_MAX = 32
    SHORT_HEADER_BYTES = 4  # the space that begin_array() leaves, which fits a length of one digit


cpdef ReplyBuilder new_builder(int protocol, bint encodes):
    cdef ReplyBuilder out = ReplyBuilder.__new__(ReplyBuilder)
    out.is_resp3 = protocol == 3
    out._encodes = encodes
    out._start = out._at = out._small
    out._end = out._start + sizeof(out._small)
    if not encodes:
        out._items, out._parents, out._missing = [], [], UNKNOWN
    return out


cpdef bint add_built(bytearray out, object value) except -1:
    cdef Py_ssize_t size
    if type(value) is not ReplyBuilder:
        return False
    size = (<ReplyBuilder>value)._at - (<ReplyBuilder>value)._start
    memcpy(extend(out, size), (<ReplyBuilder>value)._start, size)
    return True


cdef int grow(ReplyBuilder out, Py_ssize_t size) except -1:
    cdef Py_ssize_t used = out._at - out._start, capacity = used + size + (used if used < LARGE_BYTES else used // 4) + 4096
    cdef bytearray large = bytearray() if out._large is None else out._large
    PyByteArray_Resize(large, capacity)
    if out._large is None:
        memcpy(PyByteArray_AS_STRING(large), out._start, used)
        out._large = large
    out._start = PyByteArray_AS_STRING(large)
    out._at, out._end = out._start + used, out._start + capacity
    return 0


cdef inline int reserve(ReplyBuilder out, Py_ssize_t size) except -1:
    return grow(out, size) if out._end - out._at < size else 0


cdef inline int add_header(ReplyBuilder out, char mark, long long value) except -1:
    reserve(out, HEADER_BYTES_MAX)
    out._at = write_header(out._at, mark, value)
    return 0


cdef inline int add_raw(ReplyBuilder out, const char* data, Py_ssize_t size) except -1:
    reserve(out, size)
    memcpy(out._at, data, size)
    out._at += size
    return 0


cdef int add_double(ReplyBuilder out, const char* text, Py_ssize_t size) except -1:
    if not out.is_resp3:
        return out.bulk_at(text, size)
    add_raw(out, b",", 1)
    add_raw(out, text, size)
    return add_raw(out, b"\r\n", 2)


cdef int add_object(ReplyBuilder out, object value) except -1:
    out._items.append(value)
    out._missing -= 1
    return close_complete(out)


cdef int open_aggregate(ReplyBuilder out, object items, Py_ssize_t count) except -1:
    out._items.append(items)
    out._parents.append((out._items, out._missing - 1))
    out._items, out._missing = <list>items, count
    return close_complete(out)


cdef inline int close_complete(ReplyBuilder out) except -1:
    while not out._missing:
        items, out._missing = <tuple>out._parents.pop()
        out._items = <list>items
    return 0


@cython.final
@cython.no_gc
@cython.freelist(4)
cdef class ReplyBuilder:
    cpdef int array(self, Py_ssize_t count) except -1:
        return add_header(self, c"*", count) if self._encodes else open_aggregate(self, [], count)

    cpdef int map(self, Py_ssize_t pairs) except -1:
        if not self._encodes:
            return open_aggregate(self, MapReply(), 2 * pairs)
        return add_header(self, c"%", pairs) if self.is_resp3 else add_header(self, c"*", 2 * pairs)

    cpdef int set(self, Py_ssize_t count) except -1:
        if not self._encodes:
            return open_aggregate(self, SetReply(), count)
        return add_header(self, c"~" if self.is_resp3 else c"*", count)

    cpdef Py_ssize_t begin_array(self) except -1:
        if not self._encodes:
            open_aggregate(self, [], UNKNOWN)
            return len(self._parents)
        add_raw(self, b"*0\r\n", SHORT_HEADER_BYTES)
        return self._at - self._start

    cpdef int end_array(self, Py_ssize_t mark, Py_ssize_t count) except -1:
        cdef char[HEADER_BYTES_MAX] header
        cdef Py_ssize_t size, extra
        if not self._encodes:
            assert mark == len(self._parents) and count == len(self._items)
            self._missing = 0
            return close_complete(self)
        assert SHORT_HEADER_BYTES <= mark <= self._at - self._start
        size = write_header(header, c"*", count) - header
        extra = size - SHORT_HEADER_BYTES
        if extra:
            reserve(self, extra)
            memmove(self._start + mark + extra, self._start + mark, self._at - self._start - mark)
            self._at += extra
        memcpy(self._start + mark - SHORT_HEADER_BYTES, header, size)
        return 0

    cdef int bulk_at(self, const char* data, Py_ssize_t size) except -1:
        if not self._encodes:
            return add_object(self, PyBytes_FromStringAndSize(data, size))
        reserve(self, size + HEADER_BYTES_MAX + 2)
        self._at = write_bulk(self._at, data, size)
        return 0

    cpdef int bulk(self, object value) except -1:
        if not self._encodes:
            return add_object(self, value)
        if isinstance(value, bytes):
            return self.bulk_at(PyBytes_AS_STRING(value), PyBytes_GET_SIZE(value))
        return self.bulk_at(PyByteArray_AS_STRING(<bytearray?>value), PyByteArray_GET_SIZE(value))

    cpdef int bulks(self, list values) except -1:
        for value in values:
            self.bulk(value)
        return 0

    cpdef int bulk_integer(self, long long value) except -1:
        cdef char[NUMBER_BYTES_MAX] text
        cdef char* start = digits(text + NUMBER_BYTES_MAX, value)
        return self.bulk_at(start, text + NUMBER_BYTES_MAX - start)

    cpdef int integer(self, long long value) except -1:
        return add_header(self, c":", value) if self._encodes else add_object(self, value)

    cpdef int score(self, double value) except -1:
        cdef char[NUMBER_BYTES_MAX] text
        if not self._encodes:
            return add_object(self, value)
        return add_double(self, text, write_double(text, value))

    cpdef int null(self) except -1:
        if not self._encodes:
            return add_object(self, None)
        return add_raw(self, b"_\r\n", 3) if self.is_resp3 else add_raw(self, b"$-1\r\n", 5)

    cpdef int null_array(self) except -1:
        if not self._encodes:
            return add_object(self, NULL_ARRAY)
        return add_raw(self, b"_\r\n", 3) if self.is_resp3 else add_raw(self, b"*-1\r\n", 5)

    cpdef int value(self, object value) except -1:
        cdef bytearray data
        if not self._encodes:
            return add_object(self, value)
        if type(value) is bytes:
            return self.bulk(value)
        if value is None:
            return self.null()
        if type(value) is DoubleText:
            return add_double(self, PyBytes_AS_STRING(value), PyBytes_GET_SIZE(value))
        data = bytearray()
        encode_value(value, 3 if self.is_resp3 else 2, data)
        return add_raw(self, PyByteArray_AS_STRING(data), PyByteArray_GET_SIZE(data))

    def take_large(self):
        cdef bytearray large = self._large
        if self._at - self._start < LARGE_BYTES:
            return None
        PyByteArray_Resize(large, self._at - self._start)
        self._large = None
        self._start = self._at = self._small
        self._end = self._start + sizeof(self._small)
        return large

    cpdef object finish(self):
        if self._encodes:
            return self
        assert not self._parents and len(self._items) == 1
        return self._items[0]


cdef object encode = None


cdef encode_value(object value, int protocol, bytearray out):
    global encode
    if encode is None:  # The writer imports this module, so it cannot be imported earlier.
        from starling.protocol.resp.writer import encode
    encode(value, protocol, out)
