cpdef bint has_at(bytearray data, bytes piece, long long at) noexcept
cpdef int clear(bytearray out) except -1
cpdef int add_number(bytearray out, bytes before, long long number, bytes after) except -1
cpdef long long crc_from(bytearray data, Py_ssize_t start, long long crc) except -1
cpdef long long add_trailer(bytearray out, bytearray fields, bytearray delta, long long crc) except -1
cpdef int add_instruction(bytearray delta, int kind, long long count) except -1
cpdef long long add_short_trailer(bytearray out, Py_ssize_t start, bytearray delta, long long crc) except -1
