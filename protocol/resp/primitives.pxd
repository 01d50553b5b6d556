cdef inline char* digits(char* end, long long value) noexcept:
    """Writes a decimal integer (at most 20 bytes) that ends at `end`, and returns its start."""
    cdef unsigned long long rest = -<unsigned long long>value if value < 0 else value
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


cpdef add_bulk(bytearray out, object value)
cpdef bint add_bulks(bytearray out, object values) except -1
cpdef add_integer(bytearray out, object value)
cpdef add_line(bytearray out, bytes mark, object text)
cpdef add_ok(bytearray out)
cpdef add_array(bytearray out, Py_ssize_t size)
cpdef bytes encode_command(object argv)
