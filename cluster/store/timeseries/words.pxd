from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_CheckExact
from cpython.bytes cimport PyBytes_AS_STRING
from libc.math cimport sqrt
from libc.string cimport memcpy

cdef extern from *:
    """
    #ifndef STARLING_ALIASED_WORDS
    #define STARLING_ALIASED_WORDS
    typedef unsigned long long __attribute__((may_alias)) starling_word;
    typedef long long __attribute__((may_alias)) starling_integer;
    typedef double __attribute__((may_alias)) starling_double;
    #endif
    """
    ctypedef unsigned long long word_t "starling_word"
    ctypedef long long integer_t "starling_integer"
    ctypedef double double_t "starling_double"
    const long long TIME_MAX "LLONG_MAX"
    const bint _IS_LITTLE_ENDIAN "PY_LITTLE_ENDIAN"
    int _leading_zeros "__builtin_clzll" (unsigned long long word)
    int _trailing_zeros "__builtin_ctzll" (unsigned long long word)

ctypedef word_t* Words
ctypedef integer_t* Integers
ctypedef double_t* Doubles


cdef inline Words as_words(object data) noexcept:
    return <Words>(PyByteArray_AS_STRING(data) if PyByteArray_CheckExact(data) else PyBytes_AS_STRING(data))

cdef inline Integers as_integers(object data) noexcept:
    return <Integers>as_words(data)

cdef inline Doubles as_doubles(object data) noexcept:
    return <Doubles>as_words(data)

cdef inline word_t read_bits(Words words, Py_ssize_t at, int width) noexcept:
    cdef word_t unaligned
    if width <= 56 and _IS_LITTLE_ENDIAN:
        memcpy(&unaligned, <char*>words + (at >> 3), 8)
        return unaligned >> (at & 7) & <word_t>-1 >> 64 - width
    return (words[at >> 6] >> (at & 63) | words[(at >> 6) + 1] << 1 << (~at & 63)) & <word_t>-1 >> 64 - width

cdef inline Py_ssize_t write_bits(Words words, Py_ssize_t at, int width, word_t value) noexcept:
    value &= <word_t>-1 >> 64 - width
    words[at >> 6] |= value << (at & 63)
    words[(at >> 6) + 1] = value >> 1 >> (~at & 63)
    return at + width

cdef inline int bit_length(word_t word) noexcept:
    return 64 - _leading_zeros(word | 1) - (word == 0)

cdef inline int trailing_zeros(word_t word) noexcept:
    return _trailing_zeros(word)

cdef inline word_t zigzag(long long number) noexcept:
    return <word_t>number << 1 ^ <word_t>(number >> 63)

cdef inline long long unzigzag(word_t word) noexcept:
    return <long long>(word >> 1) ^ -<long long>(word & 1)

cdef inline long long to_signed(word_t word, int width) noexcept:
    return <long long>(word << 64 - width) >> 64 - width

cdef inline double square_root(double value) noexcept:
    return sqrt(value)

cpdef bytearray unfilled(Py_ssize_t size)
cpdef int resize(bytearray data, Py_ssize_t size) except -1
cpdef int append_row(bytearray rows, long long time, double value) except -1
cpdef bytearray reversed_rows(bytearray rows, Py_ssize_t width)
