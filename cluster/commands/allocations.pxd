from starling.cluster.server.context cimport Context

cdef object _UNCHECKED_BYTES, _PRIMARY

cpdef check_allocation(Context ctx, object held_bytes, object added_bytes)
cpdef str allocation_refusal(Context ctx, object held_bytes, object added_bytes)
