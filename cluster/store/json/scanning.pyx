"""Cython version of scanning.py. No function reads outside its text, even if that is not valid JSON."""

from cpython.buffer cimport PyBUF_WRITABLE, PyBuffer_Release, PyObject_GetBuffer
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.stdint cimport uint64_t
from libc.string cimport memchr, memcmp, memcpy

cdef extern from *:
    """
    #define EACH_BYTE(byte) (0x0101010101010101ULL * (byte))
    /* The lowest set bit marks the first byte below the limit. Higher ones may be wrong. */
    #define BELOW(word, limit) (((word) - EACH_BYTE(limit)) & ~(word) & EACH_BYTE(0x80))
    #define SPECIAL_BYTES(word) (BELOW((word) ^ EACH_BYTE(2), 0x21) | BELOW((word) ^ EACH_BYTE(0x5c), 1))
    """
    # Marks backslashes, quotes and control characters. The XOR turns a quote into the byte after the latter.
    uint64_t SPECIAL_BYTES(uint64_t word)
    int __builtin_ctzll(uint64_t word)
    bint PY_LITTLE_ENDIAN


cpdef int byte_at(bytes text, Py_ssize_t at) noexcept:
    if <size_t>at < <size_t>PyBytes_GET_SIZE(text):
        return <unsigned char>PyBytes_AS_STRING(text)[at]
    return -1


cdef inline Py_ssize_t skip_plain(bytes text, Py_ssize_t at) noexcept:
    cdef uint64_t word
    while PY_LITTLE_ENDIAN and at + 8 <= PyBytes_GET_SIZE(text):
        memcpy(&word, PyBytes_AS_STRING(text) + at, 8)
        word = SPECIAL_BYTES(word)
        if word:
            return at + (__builtin_ctzll(word) >> 3)
        at += 8
    while byte_at(text, at) >= 0x20 and byte_at(text, at) != c'"' and byte_at(text, at) != c'\\':
        at += 1
    return at


cpdef Py_ssize_t plain_end(bytes text, Py_ssize_t at) noexcept:
    return skip_plain(text, at)


cpdef Py_ssize_t digits_end(bytes text, Py_ssize_t at) noexcept:
    while c'0' <= byte_at(text, at) <= c'9':
        at += 1
    return at


cdef inline Py_ssize_t skip_string(bytes text, Py_ssize_t at) noexcept:
    at -= 1
    while True:
        at = skip_plain(text, at + 2)
        if byte_at(text, at) != c'\\':
            return at + 1


cpdef Py_ssize_t string_end(bytes text, Py_ssize_t at) noexcept:
    return skip_string(text, at)


cpdef Py_ssize_t item_end(bytes text, Py_ssize_t at) noexcept:
    cdef Py_ssize_t depth = 0
    cdef char byte
    while at < PyBytes_GET_SIZE(text):
        byte = PyBytes_AS_STRING(text)[at]
        if byte == c'"':
            at = skip_string(text, at)
            continue
        if byte < c'[':
            if byte == c',' and not depth:
                break
        elif byte | 0x20 == c'{':
            depth += 1
        elif byte | 0x20 == c'}':
            if not depth:
                break
            depth -= 1
        at += 1
    return at


cpdef Py_ssize_t item_start(bytes text, Py_ssize_t position) noexcept:
    cdef Py_ssize_t size = PyBytes_GET_SIZE(text), at = 1 if size > 2 else 2
    while position and at < size:
        at = item_end(text, at) + 1
        position -= 1
    return at


cpdef Py_ssize_t member_start(bytes text, bytes name) noexcept:
    cdef Py_ssize_t at = 1, size = PyBytes_GET_SIZE(name)
    cdef const char* data = PyBytes_AS_STRING(text)
    while at + size < PyBytes_GET_SIZE(text):
        if data[at + size] == c':' and not memcmp(data + at, PyBytes_AS_STRING(name), size):
            return at
        at = item_end(text, at) + 1
    return PyBytes_GET_SIZE(text)


cpdef Py_ssize_t count_items(bytes text, Py_ssize_t end) noexcept:
    cdef Py_ssize_t at = 1, count = 0
    while at < min(end, PyBytes_GET_SIZE(text) - 1):
        at = item_end(text, at) + 1
        count += 1
    return count


cdef inline int check_slice(bytes text, Py_ssize_t start, Py_ssize_t end) except -1:
    if not 0 <= start <= end <= len(text):
        raise IndexError(start, end)
    return 0


cdef bytes between(
    bytes head, Py_ssize_t end, const char* middle, Py_ssize_t size, bytes tail, Py_ssize_t start
):
    """Returns head[:end] + middle[:size] + tail[start:]."""
    check_slice(head, 0, end)
    check_slice(tail, 0, start)
    cdef bytes result = PyBytes_FromStringAndSize(NULL, end + size + len(tail) - start)
    cdef char* out = PyBytes_AS_STRING(result)
    memcpy(out, PyBytes_AS_STRING(head), end)
    memcpy(out + end, middle, size)
    memcpy(out + end + size, PyBytes_AS_STRING(tail) + start, len(tail) - start)
    return result


cpdef bytes replaced(bytes text, Py_ssize_t start, Py_ssize_t end, bytes new):
    return between(text, start, PyBytes_AS_STRING(new), len(new), text, end)


cpdef bytes enclosed(bytes text, Py_ssize_t start, Py_ssize_t end):
    end = max(start, end)
    check_slice(text, start, end)
    return between(text, 1, PyBytes_AS_STRING(text) + start, end - start, text, len(text) - 1)


cpdef bytes joined(bytes first, bytes second):
    return between(first, len(first) - 1, b",", len(first) > 2 and len(second) > 2, second, 1)


cpdef bytes sliced(bytes text, Py_ssize_t start, Py_ssize_t end):
    check_slice(text, start, end)
    return PyBytes_FromStringAndSize(PyBytes_AS_STRING(text) + start, end - start)


cpdef size_t fingerprint(bytes text, Py_ssize_t start, Py_ssize_t end) noexcept:
    cdef size_t code = 0
    cdef Py_ssize_t at
    for at in range(start, min(end, PyBytes_GET_SIZE(text))):
        code = code * 257 + PyBytes_AS_STRING(text)[at]
    return code


cpdef bytes terminated(bytes text):
    return text  # A C pointer to it can read the 0 that ends every bytes object.


cpdef Py_ssize_t find_text(bytes text, bytes wanted, Py_ssize_t start) noexcept:
    """Searches for the second byte, because the first is usually a quote."""
    cdef const char* data = PyBytes_AS_STRING(text)
    cdef const char* found
    cdef Py_ssize_t last = PyBytes_GET_SIZE(text) - PyBytes_GET_SIZE(wanted)
    while start <= last:
        found = <const char*>memchr(data + start + 1, byte_at(wanted, 1), last - start + 1)
        if found == NULL:
            break
        start = found - data
        if not memcmp(found - 1, PyBytes_AS_STRING(wanted), PyBytes_GET_SIZE(wanted)):
            return start - 1
    return -1


cpdef Py_ssize_t count_up_to(object numbers, Py_ssize_t number) except -1:
    cdef Py_buffer view
    PyObject_GetBuffer(numbers, &view, 0)
    cdef Py_ssize_t low = 0, high = view.len // sizeof(int), middle
    while low < high:
        middle = (low + high) >> 1
        if (<int*>view.buf)[middle] <= number:
            low = middle + 1
        else:
            high = middle
    PyBuffer_Release(&view)
    return low


cpdef int add_from(object numbers, Py_ssize_t start, int amount) except -1:
    cdef Py_buffer view
    cdef Py_ssize_t index
    PyObject_GetBuffer(numbers, &view, PyBUF_WRITABLE)
    for index in range(start, view.len // <Py_ssize_t>sizeof(int)):
        (<int*>view.buf)[index] += amount
    PyBuffer_Release(&view)
    return 0
