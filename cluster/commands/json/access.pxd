from starling.cluster.server.context cimport Context
from starling.cluster.store.json.document cimport Document
from starling.cluster.store.json.parser cimport Parsed, parse

cdef long long _BYTES_MAX
cdef object _PRIMARY


cpdef Document lookup(Context ctx, bytes key, bint writes)
cpdef bint is_limited(Context ctx) except -1
cpdef int depth_max(Context ctx) except -1
cpdef Parsed parse_value(Context ctx, bytes text)
cpdef bytes parse_operand(bytes text)
cpdef check_size(long long size, str what)
