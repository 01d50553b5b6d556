# cython: boundscheck=False, wraparound=False
"""Cython version of fast_reader.py. It parses in place, so arguments may be large or contain CRLF."""

from cpython.bytearray cimport PyByteArray_AS_STRING
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.list cimport PyList_GET_ITEM, PyList_New, PyList_SET_ITEM
from cpython.object cimport Py_SIZE, PyObject
from cpython.ref cimport Py_INCREF, Py_XDECREF
from libc.string cimport memcpy, memset

from starling.protocol.reused_bytes cimport PADDING, REUSED_BYTES_MAX, Py_REFCNT, reset_bytes

cdef extern from "Python.h":
    # With an `object` parameter, Cython would count a reference for each use.
    PyObject* item_at "PyList_GET_ITEM" (PyObject* items, Py_ssize_t index)
    Py_ssize_t size_of "Py_SIZE" (PyObject* value)

cdef enum:
    ARGS_MAX = 1024
    DIGITS_MAX = 9
    NAMES = 256
    NAME_BYTES_MAX = 16
    SPARES = 32  # for each number of arguments
    SPARE_ARGS_MAX = 6


cdef struct Span:
    const char* start
    Py_ssize_t size


# Allocating and freeing a request costs more than executing a GET. So the parser keeps the objects of some short
# requests, and overwrites each one that nothing else refers to any more.
cdef struct Spare:
    PyObject* argv
    PyObject* args[SPARE_ARGS_MAX]  # Only these are known to have padding.

cdef Spare spares[SPARE_ARGS_MAX + 1][SPARES]
cdef Span spans[ARGS_MAX]
cdef list names = [b""] * NAMES
cdef dict interned = {}


def intern_name(bytes command_name):
    names[:] = [b""] * NAMES
    return interned.setdefault(command_name, command_name)


cdef inline PyObject* name(const char* at, Py_ssize_t size) except NULL:
    """Returns a request's command name from a small cache, which holds the reference.

    A few commands make up most requests, and a reused bytes object has its hash already computed.
    """
    cdef Py_ssize_t index, letter
    cdef PyObject* known
    index = (at[0] * 5 + at[size > 1] * 29 + at[size >> 1] * 3 + at[size - 1] * 17 + size) & (NAMES - 1)
    known = item_at(<PyObject*>names, index)
    if PyBytes_GET_SIZE(<object>known) != size:
        return new_name(index, at, size)
    for letter in range(size):
        if PyBytes_AS_STRING(<object>known)[letter] != at[letter]:
            return new_name(index, at, size)
    return known


cdef PyObject* new_name(Py_ssize_t index, const char* at, Py_ssize_t size) except NULL:
    cdef bytes text = PyBytes_FromStringAndSize(at, size)
    names[index] = interned.get(text, text)
    return PyList_GET_ITEM(names, index)


cdef bytes argument(Py_ssize_t index, const char* at, Py_ssize_t size):
    """Returns the argument with this index in a request."""
    if index or not 0 < size <= NAME_BYTES_MAX:
        return PyBytes_FromStringAndSize(at, size)
    return <bytes>name(at, size)


cdef list new_request(Py_ssize_t count):
    cdef list argv = PyList_New(count)
    cdef Py_ssize_t index
    for index in range(count):
        put(<PyObject*>argv, index, argument(index, spans[index].start, spans[index].size))
    return argv


cdef inline void put(PyObject* argv, Py_ssize_t index, object arg) noexcept:
    cdef PyObject* old = item_at(argv, index)
    Py_INCREF(arg)  # PyList_SET_ITEM steals a reference
    PyList_SET_ITEM(<object>argv, index, arg)
    Py_XDECREF(old)


cdef inline void keep(PyObject** place, object value) noexcept:
    cdef PyObject* old = place[0]
    Py_INCREF(value)
    place[0] = <PyObject*>value
    Py_XDECREF(old)


cdef int renew_argument(Spare* spare, Py_ssize_t index, Py_ssize_t size) except -1:
    keep(&spare.args[index], PyBytes_FromStringAndSize(NULL, size | PADDING))
    put(spare.argv, index, <object>spare.args[index])
    return 0


cdef inline int refill(Spare* spare, Py_ssize_t count) except -1:
    cdef Py_ssize_t index, size
    cdef PyObject* arg
    if spare.argv == NULL or Py_REFCNT(spare.argv) != 1 or size_of(spare.argv) != count:
        keep(&spare.argv, [None] * count)
    arg = name(spans[0].start, spans[0].size)
    if arg != item_at(spare.argv, 0):
        put(spare.argv, 0, <object>arg)
    for index in range(1, count):
        size, arg = spans[index].size, spare.args[index]
        if size <= 1:  # Python shares these.
            put(spare.argv, index, PyBytes_FromStringAndSize(spans[index].start, size))
            continue
        if (
            arg != item_at(spare.argv, index)
            or Py_REFCNT(arg) != 2
            or PyBytes_GET_SIZE(<object>arg) | PADDING != size | PADDING
        ):
            renew_argument(spare, index, size)
        memcpy(reset_bytes(spare.args[index], size), spans[index].start, size)
    return 0


cdef inline const char* number(const char* at, const char* end, char mark, Py_ssize_t* value) noexcept:
    """Parses a RESP header such as `*3` or `$5`, whose first byte must be `mark`, into `value`.

    Returns the address after its CRLF, or NULL if it is incomplete, too long, or not digits without leading
    zeros.
    """
    if end - at < 4 or at[0] != mark:
        return NULL
    if at[2] == c"\r" and at[3] == c"\n" and c"0" <= at[1] <= c"9":  # Most numbers have one digit.
        value[0] = at[1] - c"0"
        return at + 4
    if end - at > 4 and at[3] == c"\r" and at[4] == c"\n" and c"1" <= at[1] <= c"9" and c"0" <= at[2] <= c"9":
        value[0] = (at[1] - c"0") * 10 + (at[2] - c"0")
        return at + 5
    return long_number(at + 1, end, value)


cdef const char* long_number(const char* start, const char* end, Py_ssize_t* value) noexcept:
    cdef const char* at = start
    cdef Py_ssize_t read = 0
    while at < end and at - start <= DIGITS_MAX and c"0" <= at[0] <= c"9":
        read = read * 10 + (at[0] - c"0")
        at += 1
    if not 0 < at - start <= DIGITS_MAX or (start[0] == c"0" and at - start > 1):
        return NULL
    if end - at < 2 or at[0] != c"\r" or at[1] != c"\n":
        return NULL
    value[0] = read
    return at + 2


cdef inline const char* address(object data) except NULL:
    return PyBytes_AS_STRING(data) if type(data) is bytes else PyByteArray_AS_STRING(<bytearray?>data)


cpdef Py_ssize_t read_plain(object data, Py_ssize_t start, list found) except -1:
    cdef const char* first = address(data)
    cdef const char* end = first + Py_SIZE(data)
    cdef const char* taken = first + start
    cdef const char* at
    cdef Py_ssize_t count, size, index, largest
    cdef Spare* spare
    cdef unsigned char[SPARE_ARGS_MAX + 1] used
    memset(used, 0, sizeof(used))
    while True:
        at = number(taken, end, c"*", &count)
        if at == NULL or not 0 < count <= ARGS_MAX:
            return taken - first
        largest = 0
        for index in range(count):
            at = number(at, end, c"$", &size)
            if at == NULL or end - at < size + 2 or at[size] != c"\r" or at[size + 1] != c"\n":
                return taken - first
            spans[index].start, spans[index].size, largest = at, size, max(largest, size)
            at += size + 2
        if (
            count <= SPARE_ARGS_MAX
            and used[count] < SPARES
            and largest <= REUSED_BYTES_MAX
            and 0 < spans[0].size <= NAME_BYTES_MAX
        ):
            spare = &spares[count][used[count]]
            used[count] += 1
            refill(spare, count)
            found.append(<object>spare.argv)
        else:
            found.append(new_request(count))
        taken = at


cpdef Py_ssize_t read_length(object data, Py_ssize_t start, bytes mark) except -2:
    cdef const char* first = address(data)
    cdef Py_ssize_t value
    return -1 if number(first + start, first + len(data), PyBytes_AS_STRING(mark)[0], &value) == NULL else value


cpdef Py_ssize_t read_arguments(
    object data, Py_ssize_t start, list argv, Py_ssize_t count, long long size_max
) except -1:
    cdef const char* first = address(data)
    cdef const char* end = first + len(data)
    cdef const char* at
    cdef Py_ssize_t size
    while count > 0:
        at = number(first + start, end, c"$", &size)
        if at == NULL or size > size_max or end - at < size + 2:
            break
        argv.append(argument(len(argv), at, size))
        start = at + size + 2 - first
        count -= 1
    return start


cpdef bytes joined(object head, Py_ssize_t start, Py_ssize_t end, bytes tail, Py_ssize_t tail_end):
    cdef bytes result
    if not (0 <= start <= end <= len(head) and 0 <= tail_end <= len(tail)):
        raise IndexError(end)
    result = PyBytes_FromStringAndSize(NULL, end - start + tail_end)
    memcpy(PyBytes_AS_STRING(result), address(head) + start, end - start)
    memcpy(PyBytes_AS_STRING(result) + end - start, PyBytes_AS_STRING(tail), tail_end)
    return result
