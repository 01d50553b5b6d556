cimport cython

from starling.cluster.store.timeseries cimport words
from starling.cluster.store.timeseries.words cimport Doubles, Integers, Words, word_t

cdef int _HEADER_WORDS, _XOR, _RAW, _SCALE_MAX
cdef double _UNITS_MAX, _ROUNDER


cpdef long long first_time(bytes chunk) noexcept
cpdef long long last_time(bytes chunk) noexcept
cpdef Py_ssize_t sample_count(bytes chunk) noexcept
@cython.locals(
    count=Py_ssize_t, times=Integers, stream=Words, header=Integers, interval=cython.longlong, numbers=Words,
    at=Py_ssize_t, end=Py_ssize_t, scale=int, bits=Words, buffer=bytearray, column=bytearray,
)
cpdef bytes pack(bytearray rows, bint compresses)
@cython.locals(power=double, _=int)
cdef double _power(int scale) noexcept
@cython.locals(values=Doubles, scale=int, power=double, previous=double, value=double, at=Py_ssize_t)
cdef int _scale_of(bytearray rows) except -1
@cython.locals(
    values=Doubles, bits=Words, power=double, previous=cython.longlong, saved_bits=Py_ssize_t, at=Py_ssize_t,
    value=double, rounded=double, units=cython.longlong, changed=word_t,
)
cdef bint _fill_with_decimals(Words numbers, bytearray rows, int scale) except -1
@cython.locals(
    lengths=bytearray, first=Py_ssize_t, last=Py_ssize_t, at=Py_ssize_t, merged=word_t, mask=word_t, shift=int,
    width=int, low=int,
)
cdef Py_ssize_t _write_column(Words stream, Py_ssize_t end, Words numbers, Py_ssize_t count) except -1
@cython.locals(low=int, at=Py_ssize_t, best=int, least=Py_ssize_t, longer=Py_ssize_t, size=Py_ssize_t)
cdef int _best_width(Words numbers, Py_ssize_t first, Py_ssize_t last, int shift, int width, Integers lengths) noexcept
@cython.locals(
    stream=Words, header=Integers, end=Py_ssize_t, scale=int, rows=bytearray, position=Py_ssize_t, bits=Words,
    values=Doubles, previous=word_t, units=cython.longlong, power=double, first=Py_ssize_t, last=Py_ssize_t,
    at=Py_ssize_t,
)
cpdef bytearray unpack(bytes chunk)
@cython.locals(
    position=Py_ssize_t, end=Py_ssize_t, bits=Words, times=Integers, first=Py_ssize_t, last=Py_ssize_t, at=Py_ssize_t
)
cdef Py_ssize_t _read_times(Words stream, bytearray rows, long long time, long long interval) except -1
@cython.locals(header=word_t, shift=int, low=int, high=int, at=Py_ssize_t, mask=word_t)
cdef Py_ssize_t _read_group(Words stream, Py_ssize_t position, Words bits, Py_ssize_t first, Py_ssize_t last) noexcept
