cimport cython

from starling.cluster.commands.allocations cimport check_allocation
from starling.cluster.commands.tokens cimport int64_between
from starling.cluster.server.context cimport Context

cpdef bint is_client(Context ctx) except -1
cpdef object parse_depth(Context ctx, object text, str message)
cpdef list zeroed(Context ctx, object held_bytes, list sizes)
@cython.locals(reply=list, at=Py_ssize_t)
cpdef object info_reply(Context ctx, list form, list values)
