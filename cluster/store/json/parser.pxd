cimport cython

from starling.cluster.store.json.output cimport Output
from starling.cluster.store.json.scalars cimport number_text, quoted, unquoted
from starling.cluster.store.json.scanning cimport (
    byte_at, digits_end, fingerprint, item_end, plain_end, sliced, string_end, terminated,
)
from starling.protocol.doubles cimport parse_decimal


@cython.final
@cython.no_gc
cdef class Parsed:
    cdef readonly bytes text
    cdef readonly int depth
    cdef bytes _source
    cdef const unsigned char* _data
    cdef Output _out
    cdef Py_ssize_t _copied, _values
    cdef int _depth_max
    cdef bint _is_strict

    cdef read(self, bytes source, int depth_max, bint is_strict)
    cdef object _error(self, str message, Py_ssize_t at, str within)
    cdef inline int _replace(self, Py_ssize_t start, Py_ssize_t end, bytes new) except -1
    @cython.locals(byte=int)
    cdef inline Py_ssize_t _space(self, Py_ssize_t start) except -1
    @cython.locals(word=bytes)
    cdef Py_ssize_t _value(self, Py_ssize_t at, int depth) except -1
    cdef Py_ssize_t _array(self, Py_ssize_t at, int depth) except -1
    cdef Py_ssize_t _comma(self, Py_ssize_t at, int closing, str within) except -1
    @cython.locals(fingerprints=size_t[16], later_names=set, name=bytes, may_repeat=bint, index=int)
    cdef Py_ssize_t _object(self, Py_ssize_t at, int depth) except -1
    cdef Py_ssize_t _string(self, Py_ssize_t start) except -1
    cdef Py_ssize_t _unicode_escape(self, Py_ssize_t start) except -1
    cdef int _hexadecimal(self, Py_ssize_t start) except -1
    cdef Py_ssize_t _digits(self, Py_ssize_t at) except -1
    cdef Py_ssize_t _number(self, Py_ssize_t start) except -1


cpdef check_utf8(bytes text)
@cython.locals(parsed=Parsed)
cpdef Parsed parse(bytes source, int depth_max, bint is_strict)
cdef bint _is_integer(bytes source, Py_ssize_t start, Py_ssize_t end) except -1
cdef bint _is_plain_double(bytes source, Py_ssize_t first, Py_ssize_t point, Py_ssize_t end) noexcept
cdef bytes _without_repeated_names(bytes text)
