cpdef bint has_at(bytearray data, bytes piece, long long at) noexcept
cpdef clear(bytearray out)
cpdef add_number(bytearray out, bytes before, long long number, bytes after)
cpdef long long crc_from(bytearray data, Py_ssize_t start, long long crc) except -1
cpdef long long add_trailer(bytearray out, bytearray fields, bytearray delta, long long crc) except -1
