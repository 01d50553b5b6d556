cdef object _RESP2_START, _RESP3_START, _RESP3_END, _pack_number, _INVERTED

cpdef header_of(chunks)
cpdef list strings_of(block)
cpdef rank_of(value, key, bint is_descending)
cpdef reply_start(total, results, width, int protocol)
cpdef reply_end(int protocol)
cpdef check_size(size_bytes)
