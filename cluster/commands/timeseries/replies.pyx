# cython: cdivision=True
"""Cython version of replies.py."""

from libc.math cimport fabs, isfinite
from libc.stdlib cimport atoi
from libc.string cimport memcpy, memmove, memset, strlen

from starling.cluster.store.timeseries.words cimport as_doubles, as_integers, Doubles
from starling.protocol.doubles cimport DOUBLE_BYTES_MAX, write_double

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
    cdef Doubles values = as_doubles(rows)
    cdef Py_ssize_t at
    out.array(width + 1)
    out.integer(as_integers(rows)[first])
    for at in range(first + 1, first + width + 1):
        if out.is_resp3:
            out.score(values[at])
        else:
            add_status(out, values[at])
    return 0


cdef int add_status(ReplyBuilder out, double value) except -1:
    cdef char[DOUBLE_BYTES_MAX] text
    cdef Py_ssize_t size, start = out._at - out._start
    if not out._encodes:
        return out.value(Status(text[: write_value(text, value)]))
    if out._end - out._at < DOUBLE_BYTES_MAX + 3:
        # The builder has no method for simple strings, so a bulk string makes the space.
        memset(text, 0, DOUBLE_BYTES_MAX)
        out.bulk_at(text, DOUBLE_BYTES_MAX)
        out._at = out._start + start
    size = write_value(out._at + 1, value)
    out._at[0], out._at[size + 1], out._at[size + 2] = c"+", c"\r", c"\n"
    out._at += size + 3
    return 0


cdef Py_ssize_t write_value(char* out, double value) except -1:
    cdef const char* name
    cdef Py_ssize_t size
    if value == 0 or 1 <= fabs(value) < 1e15:
        size = write_double(out, value)
        if size < 4 or out[size - 3] != c"e" and out[size - 4] != c"e":
            return size
    if not isfinite(value):
        name = <const char*>"NaN" if value != value else <const char*>"-Infinity" + (value > 0)
        size = strlen(name)
        memcpy(out, name, size)
        return size
    out[0] = c"-"
    return (value < 0) + write_magnitude(out + (value < 0), fabs(value))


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
