from starling.cluster.search.collecting.pages cimport check_size, header_of, reply_end, reply_start, strings_of

cdef Py_ssize_t _ROW_BYTES

cdef _ordered(list parts, bint is_descending)
