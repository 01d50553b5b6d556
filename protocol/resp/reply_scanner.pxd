cimport cython

from starling.protocol.resp.primitives cimport add_bytes, add_header, new_buffer

cdef int _JOINED_BYTES_MAX, _NEWLINE, _MINUS, _ZERO, _NINE, _BULK, _VERBATIM, _ARRAY, _SET, _MAP, _ATTRIBUTES, _PUSH


@cython.final
cdef class ReplyScanner:
    cdef long long _values, _bulk_bytes, _number
    cdef int _mark

    @cython.locals(size=Py_ssize_t, step=Py_ssize_t)
    cpdef Py_ssize_t scan(self, bytes data, Py_ssize_t at) except -2
    @cython.locals(mark=cython.int, byte=cython.uchar, number=cython.longlong, size=Py_ssize_t, has_length=cython.bint)
    cdef Py_ssize_t _scan_line(self, bytes data, Py_ssize_t at) except -1
    cdef void _end_line(self, int mark, long long length) noexcept


@cython.final
cdef class _Array:
    cdef list _pieces
    cdef bytearray _out

    cdef add(self, bytes piece)
    cdef list pieces(self)


@cython.final
cdef class _Elements:
    cdef list _pieces
    cdef Py_ssize_t _index, _at

    @cython.locals(piece=bytes, end=Py_ssize_t)
    cdef copy_next(self, ReplyScanner scanner, _Array array)


@cython.locals(index=Py_ssize_t, at=Py_ssize_t, piece=bytes, rest=list)
cpdef list after_header(list pieces)
@cython.locals(joined=_Array, piece=bytes)
cpdef list join_arrays(Py_ssize_t count, list arrays)
@cython.locals(joined=_Array, scanner=ReplyScanner, sources=list, source=_Elements)
cpdef list interleave_arrays(list arrays, list order)
@cython.locals(scanner=ReplyScanner, piece=bytes, at=Py_ssize_t, end=Py_ssize_t, element=list)
cpdef list split_array(list pieces)
