from starling.protocol.doubles cimport format_double
from starling.protocol.resp.builder cimport add_built
from starling.protocol.resp.large_bulks cimport References, is_large
from starling.protocol.resp.primitives cimport add_bulk, add_bulks, add_header, add_integer, add_line, add_ok


cpdef int encode(object value, int protocol, bytearray out, References references=*) except -1
cdef _encode_other(object value, int protocol, bytearray out, References references)
cdef _encode_items(object items, int protocol, bytearray out, References references)
cdef _encode_list(object value, int protocol, bytearray out, References references)
cdef _map_header(Py_ssize_t pairs, int protocol, bytearray out)
cdef _encode_map(dict value, int protocol, bytearray out)
cpdef _encode_double_text(object value, int protocol, bytearray out)
