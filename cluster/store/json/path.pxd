cimport cython

from starling.cluster.store.json.parser cimport check_utf8
from starling.cluster.store.json.scalars cimport quoted, unquoted
from starling.cluster.store.json.scanning cimport byte_at, digits_end, replaced, sliced

cdef int _BYTES_MAX, _NESTING_MAX
cdef tuple _OPERATORS


@cython.final
@cython.no_gc
cdef class Path:
    cdef readonly bytes text
    cdef readonly list steps
    cdef readonly bint is_legacy, is_portable, may_overlap


@cython.final
cdef class Query:
    cdef list steps
    cdef bint is_relative


@cython.final
cdef class Comparison:
    cdef object left, right
    cdef bytes operator


@cython.final
cdef class Filter:
    cdef list alternatives
    cdef readonly Py_ssize_t comparisons


@cython.final
@cython.no_gc
cdef class _Parser:
    cdef Path _path
    cdef bytes _text
    cdef Py_ssize_t _at
    cdef int _nesting
    cdef bint _has_negative
    cdef str _wanted

    cdef read(self, Path path)
    cdef object _error(self, str expected, Py_ssize_t at)
    @cython.locals(byte=int)
    cdef int _peek(self) noexcept
    cdef bint _takes(self, bytes token) except -1
    cdef list _steps(self)
    cdef object _bare_step(self)
    @cython.locals(key=object)
    cdef object _bracket(self)
    cdef object _slice(self, object first, Py_ssize_t start)
    @cython.locals(first=Py_ssize_t)
    cdef Py_ssize_t _integer_end(self) except -1
    cdef object _integer(self)
    @cython.locals(byte=int)
    cdef bytes _string(self)
    cdef Filter _filter(self, bytes closing)
    cdef object _test(self)
    cdef object _term(self, str expected, str wanted)


cpdef bint is_legacy(bytes text) except -1
cpdef bint is_root(bytes text) except -1
@cython.locals(path=Path, parser=_Parser)
cpdef Path parse_path(bytes text, bint is_limited=*)
