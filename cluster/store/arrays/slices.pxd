cimport cython

from starling.cluster.store.arrays.spans cimport (
    contains, integer_text, lowercase, overwrite, reply_span, shift, span_text,
)
from starling.protocol.resp.builder cimport ReplyBuilder

ctypedef unsigned long long Index
ctypedef unsigned char* Bytes
ctypedef const unsigned char* Text

cdef Py_ssize_t _CAPACITY, _BYTES_MAX, _COUNT, _WIDTH, _TABLE, _INTEGER
cdef int _SUM, _MIN, _MAX, _AND, _OR, _XOR
cdef Index _INTEGER_LIMIT

@cython.locals(value=Index, end=Py_ssize_t)
cdef Index _read(Bytes data, Py_ssize_t at, Py_ssize_t size) noexcept
@cython.locals(each=Py_ssize_t)
cdef void _write(Bytes data, Py_ssize_t at, Py_ssize_t size, Index value) noexcept
@cython.locals(size=Py_ssize_t)
cdef Py_ssize_t _width_of(Index value) noexcept
@cython.locals(at=Py_ssize_t)
cdef Py_ssize_t _offset(Bytes data, Py_ssize_t position) noexcept
cdef Py_ssize_t _start(Bytes data, Py_ssize_t size, Py_ssize_t position) noexcept
@cython.locals(width=Py_ssize_t)
cdef Index _distance(Bytes data, Py_ssize_t position) noexcept
@cython.locals(code=cython.longlong)
cdef long long _integer(Bytes data, Py_ssize_t start, Py_ssize_t end) noexcept

@cython.locals(data=Text, size=Py_ssize_t, sign=Py_ssize_t, value=Index, at=Py_ssize_t)
cpdef long long integer_code(bytes text) except -2
@cython.locals(data=Bytes)
cpdef Py_ssize_t count_of(bytearray part) except -1
@cython.locals(data=Bytes)
cpdef bint is_dense(bytearray part) except -1
@cython.locals(data=Bytes)
cpdef Index index_at(bytearray part, Py_ssize_t position) except? 0xFFFFFFFF
@cython.locals(data=Bytes, first=Index, distance=Index, low=Py_ssize_t, high=Py_ssize_t, middle=Py_ssize_t)
cpdef Py_ssize_t position_of(bytearray part, Index index) except -1
@cython.locals(first=Index, last=Index, low=Py_ssize_t, high=Py_ssize_t, middle=Py_ssize_t, is_estimate=bint)
cpdef Py_ssize_t slice_number(list slices, Index index) except -1
@cython.locals(data=Bytes, start=Py_ssize_t, end=Py_ssize_t)
cpdef bytes text_at(bytearray part, Py_ssize_t position)
@cython.locals(data=Bytes, part=bytearray)
cpdef bytearray new_slice(Index index)
@cython.locals(data=Bytes, growth=Py_ssize_t)
cpdef bint fits(bytearray part, Py_ssize_t position, bint is_new, Py_ssize_t size) except -1
cpdef Py_ssize_t stored_size(bytes text, long long code) except -1
@cython.locals(
    data=Bytes, count=Py_ssize_t, width=Py_ssize_t, first=Index, span=Index, offset=Py_ssize_t, at=Py_ssize_t
)
cpdef int insert(bytearray part, Py_ssize_t position, Index index) except -1
@cython.locals(data=Bytes, size=Py_ssize_t, start=Py_ssize_t, end=Py_ssize_t, offset=Py_ssize_t)
cpdef int replace(bytearray part, Py_ssize_t position, bytes text, long long code) except -1
@cython.locals(data=Bytes, count=Py_ssize_t, stride=Py_ssize_t, first=Index)
cpdef int remove(bytearray part, Py_ssize_t low, Py_ssize_t high) except -1
@cython.locals(count=Py_ssize_t)
cpdef list halves(bytearray part)
@cython.locals(data=Bytes, stride=Py_ssize_t, at=Py_ssize_t, end=Py_ssize_t, offset=Py_ssize_t)
cdef int _move_values(bytearray part, Py_ssize_t position, Py_ssize_t distance) except -1
@cython.locals(last=Py_ssize_t, span=Index)
cdef int _narrow(bytearray part) except -1
@cython.locals(
    old=bytes, source=Bytes, data=Bytes, count=Py_ssize_t, old_first=Index, position=Py_ssize_t,
    at=Py_ssize_t, offset=Py_ssize_t,
)
cdef int _reindex(bytearray part, Index first, Py_ssize_t width) except -1


@cython.final
@cython.no_gc
cdef class Walk:
    cdef readonly Index index
    cdef readonly long long number
    cdef readonly bint is_integer
    cdef readonly bytearray part
    cdef readonly Py_ssize_t start, end
    cdef Bytes data
    cdef list _slices
    cdef Index _low, _high, _first
    cdef Py_ssize_t _step, _position, _stop, _number, _size

    cpdef int begin(self, list slices, Index start, Index end) except -1
    @cython.locals(part=bytearray, low=Py_ssize_t, high=Py_ssize_t, is_last=bint)
    cdef bint _enter_next_slice(self) except -1
    @cython.locals(
        data=Bytes, position=Py_ssize_t, start=Py_ssize_t, end=Py_ssize_t, index=Index, is_integer=bint,
        width=Py_ssize_t, count=Py_ssize_t, values=Py_ssize_t, at=Py_ssize_t,
    )
    cpdef bint advance(self) except -1
    @cython.locals(
        data=Bytes, position=Py_ssize_t, result=cython.longlong, end=Py_ssize_t, stride=Py_ssize_t,
        stop=Py_ssize_t, values=Py_ssize_t, at=Py_ssize_t, start=Py_ssize_t, number=cython.longlong,
        limit=cython.longlong,
    )
    cpdef long long fold(self, int operation) noexcept
    cpdef bytes text(self)
    cpdef bytes lowercase(self)
    cpdef bint equals(self, bytes text, long long code) except -1
    cpdef bint contains(self, bytes text) except -1
    cpdef int reply(self, ReplyBuilder out) except -1
