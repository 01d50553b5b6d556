cimport cython

from starling.cluster.commands.tokens cimport int64
from starling.cluster.server.context cimport Context
from starling.cluster.store.arrays.elements cimport Elements
from starling.cluster.store.arrays.slices cimport Index, Text
from starling.cluster.store.arrays.value_type cimport Array
from starling.protocol.resp.builder cimport ReplyBuilder

cdef Index _INDEX_MAX

@cython.locals(array=Array)
cpdef Elements elements_at(Context ctx, bytes key)
@cython.locals(data=Text, size=Py_ssize_t, value=Index, at=Py_ssize_t)
cpdef Index parse_cursor(bytes text) except? 0xFFFFFFFF
@cython.locals(index=Index)
cpdef Index parse_index(bytes text) except? 0xFFFFFFFF
@cython.locals(limit=cython.longlong)
cpdef long long parse_limit(bytes text) except -1
cpdef object index_reply(Index index)
cpdef int add_index(ReplyBuilder out, Index index) except -1
