# cython: cdivision=True
"""Cython version of replies.py."""

from libc.math cimport fabs, isfinite
from libc.stdlib cimport atoi
from libc.string cimport memcpy, memmove, memset, strlen

from starling.cluster.store.timeseries.words cimport as_doubles, as_integers, Doubles
from starling.protocol.doubles cimport DOUBLE_BYTES_MAX, write_double
from starling.protocol.resp.primitives cimport write_header

from starling.cluster.store.values.signals import handle_signals
from starling.protocol.doubles import format_shortest
from starling.protocol.resp.types import Status


cpdef int add_rows(ReplyBuilder out, object rows, Py_ssize_t width) except -1:
    cdef Py_ssize_t index, count = size_of(rows) // (8 + 8 * width)
    out.array(count)
    for index in range(count):
        add_row(out, rows, index * (width + 1), width)
        if index & 0xFFFF == 0xFFFF:
            handle_signals()
    return 0


cpdef int add_sample(ReplyBuilder out, object rows) except -1:
    return add_row(out, rows, 0, 1) if size_of(rows) >= 16 else out.array(0)


cpdef int add_labels(ReplyBuilder out, tuple labels) except -1:
    cdef Py_ssize_t at
    if out.is_resp3:
        out.map(len(labels) // 2)
    else:
        out.array(len(labels) // 2)
    for at in range(0, len(labels), 2):
        if not out.is_resp3:
            out.array(2)
        out.value(labels[at])
        out.value(labels[at + 1])
    return 0


cdef inline Py_ssize_t size_of(object rows) except -1:
    return len(<bytearray>rows) if type(rows) is bytearray else len(<bytes?>rows)


cdef int add_row(ReplyBuilder out, object rows, Py_ssize_t first, Py_ssize_t width) except -1:
    cdef char[DOUBLE_BYTES_MAX] text
    cdef Doubles values = as_doubles(rows)
    cdef long long time = as_integers(rows)[first]
    cdef Py_ssize_t column
    cdef char* at
    if not out._encodes:
        row = [time]
        for column in range(first + 1, first + width + 1):
            row.append(values[column] if out.is_resp3 else Status(text[: write_value(text, values[column])]))
        return out.value(row)
    reserve(out, (width + 2) * (DOUBLE_BYTES_MAX + 3))
    at = write_header(out._at, c"*", width + 1)
    if 0 <= time < <long long>1 << 53:  # This writes the digits in place.
        at = end_line(at, c":", write_double(at + 1, time))
    else:
        at = write_header(at, c":", time)
    for column in range(first + 1, first + width + 1):
        if out.is_resp3:
            at = end_line(at, c",", write_double(at + 1, values[column]))
        else:
            at = end_line(at, c"+", write_value(at + 1, values[column]))
    out._at = at
    return 0


cdef inline char* end_line(char* at, char mark, Py_ssize_t size) noexcept:
    at[0], at[size + 1], at[size + 2] = mark, c"\r", c"\n"
    return at + size + 3


cdef inline int reserve(ReplyBuilder out, Py_ssize_t size) except -1:
    """The builder grows only by what it adds, so this adds a string and takes it back."""
    cdef Py_ssize_t used = out._at - out._start
    if out._end - out._at < size:
        out.bulk(bytes(size))
        out._at = out._start + used
    return 0


cdef Py_ssize_t write_value(char* out, double value) except -1:
    cdef const char* name
    cdef Py_ssize_t size
    if value == 0 or 1 <= fabs(value) < 1e15:
        size = write_double(out, value)
        if size < 4 or out[size - 3] != c"e" and out[size - 4] != c"e":
            return size
    if 0.001 <= fabs(value) < 1:
        out[0] = c"-"
        return (value < 0) + write_fraction(out + (value < 0), fabs(value))
    if not isfinite(value):
        name = <const char*>"NaN" if value != value else <const char*>"-Infinity" + (value > 0)
        size = strlen(name)
        memcpy(out, name, size)
        return size
    out[0] = c"-"
    return (value < 0) + write_magnitude(out + (value < 0), fabs(value))


cdef Py_ssize_t write_fraction(char* out, double value) except -1:
    """A shortcut for the values that Redis writes as 0.25 or 0.0025."""
    cdef char[2 * DOUBLE_BYTES_MAX] text
    cdef Py_ssize_t first = 2, size = write_double(text, value)
    while text[first] == c"0":
        first += 1
    out[0], out[1], size = text[first], c".", size - first
    memcpy(out + 2, text + first + 1, 20)
    size += size > 1
    out[size], out[size + 1], out[size + 2] = c"E", c"-", c"0" + first - 1
    return size + 3


cdef Py_ssize_t write_magnitude(char* out, double value) except -1:
    """Takes the digits from Redis's notation, and writes them in that of RedisTimeSeries."""
    cdef char[DOUBLE_BYTES_MAX] text
    cdef Py_ssize_t at = 0, count = 0, point = 0, size
    cdef bint is_fraction = False
    if value < 1e15:
        size = write_double(text, value)
    else:  # write_double() would give all digits of an integer.
        shortest = <bytes>format_shortest(value)
        size = len(shortest)
        memcpy(text, <const char*>shortest, size)
    while at < size and text[at] != c"e":
        if text[at] == c".":
            is_fraction = True
        elif count or text[at] != c"0":
            out[count] = text[at]
            count, point = count + 1, point + (not is_fraction)
        else:
            point -= is_fraction
        at += 1
    if at < size:
        text[size] = 0
        point += atoi(text + at + 1)
    while out[count - 1] == c"0":
        count -= 1
    if count <= point <= max(count, 16):
        memset(out + count, c"0", point - count)
        return point
    at = point if 0 < point < count else 1
    if at < count:
        memmove(out + at + 1, out + at, count - at)
        out[at] = c"."
    if 0 < point < count:
        return count + 1
    count += at < count
    out[count] = c"E"
    return count + 1 + write_double(out + count + 1, point - 1)
