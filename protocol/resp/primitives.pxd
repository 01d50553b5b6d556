from libc.string cimport memcpy

cdef enum:
    HEADER_BYTES_MAX = 24


cdef inline char* digits(char* end, long long value) noexcept:
    """Writes a decimal integer (at most 20 bytes) that ends at `end`, and returns its start."""
    cdef unsigned long long rest = -<unsigned long long>value if value < 0 else value
    cdef unsigned int pair
    while rest >= 100:  # A division of 64 bits is slow, so each yields two digits.
        pair = rest % 100
        rest //= 100
        end -= 2
        end[0], end[1] = c"0" + <char>(pair // 10), c"0" + <char>(pair % 10)
    while True:
        end -= 1
        end[0] = c"0" + <char>(rest % 10)
        rest //= 10
        if not rest:
            break
    if value < 0:
        end -= 1
        end[0] = c"-"
    return end


cdef inline bint read_integer(const char* text, Py_ssize_t size, long long* value) noexcept:
    """Parses a signed 64-bit integer into `value`. Returns False unless the text is in canonical form."""
    cdef Py_ssize_t at = size > 1 and text[0] == c"-"
    cdef unsigned long long total = 0, maximum = (<unsigned long long>1 << 63) - (0 if at else 1)
    if not 0 < size - at < 20 or (text[at] == c"0" and size > 1):
        return False
    while at < size:
        if not c"0" <= text[at] <= c"9":
            return False
        total = total * 10 + (text[at] - c"0")
        at += 1
    value[0] = <long long>(0 - total if text[0] == c"-" else total)
    return total <= maximum


cdef inline char* write_header(char* at, char mark, long long value) noexcept:
    """Writes a RESP line such as `$5` or `:42`, of at most HEADER_BYTES_MAX. Returns the address after it."""
    cdef char[HEADER_BYTES_MAX] text
    cdef char* start
    at[0] = mark
    if 0 <= value < 10:
        at[1] = c"0" + <char>value
        at += 2
    elif 0 <= value < 100:
        at[1], at[2] = c"0" + <char>(<unsigned int>value // 10), c"0" + <char>(<unsigned int>value % 10)
        at += 3
    else:
        start = digits(text + HEADER_BYTES_MAX, value)
        at += 1
        while start < text + HEADER_BYTES_MAX:
            at[0] = start[0]
            at += 1
            start += 1
    at[0], at[1] = c"\r", c"\n"
    return at + 2


cdef inline char* write_bulk(char* at, const char* data, Py_ssize_t size) noexcept:
    """Writes a bulk string at `at` and returns the address after it."""
    at = write_header(at, c"$", size)
    memcpy(at, data, size)
    at[size], at[size + 1] = c"\r", c"\n"
    return at + size + 2


cpdef bytearray new_buffer(Py_ssize_t expected_bytes)
cpdef bytearray trimmed(bytearray out)
cpdef int add_bytes(bytearray out, bytes data) except -1
cpdef int add_bulk(bytearray out, object value) except -1
cpdef bint add_bulks(bytearray out, object values) except -1
cpdef int add_integer(bytearray out, object value) except -1
cpdef add_line(bytearray out, bytes mark, object text)
cpdef int add_ok(bytearray out) except -1
cpdef add_header(bytearray out, bytes mark, Py_ssize_t size)
cpdef bytes encode_command(object argv)
cpdef int add_command(bytearray out, list argv) except -1
cpdef Py_ssize_t command_bytes(list argv) except -1
cpdef bytes decimal(long long value)
cdef char* extend(bytearray out, Py_ssize_t size) except NULL
