cimport cython

from starling.cluster.commands.arrays.access cimport (
    add_index, elements_at, index_reply, parse_index, parse_limit,
)
from starling.cluster.commands.tokens cimport int64, is_option
from starling.cluster.server.context cimport Context
from starling.cluster.store.arrays.elements cimport Elements
from starling.cluster.store.arrays.slices cimport Index, Walk, count_of, is_dense
from starling.protocol.resp.builder cimport ReplyBuilder

cdef Index _WIDTH_MAX, _INDEX_MAX

@cython.locals(elements=Elements, index=Index)
cpdef object arget(Context ctx, bytes key, bytes index_text)
@cython.locals(values=list, index=Index)
cdef object _get_each(Elements elements, tuple indexes)
@cython.locals(elements=Elements)
cpdef object arlen(Context ctx, bytes key)
@cython.locals(elements=Elements)
cpdef object arcount(Context ctx, bytes key)
@cython.locals(elements=Elements)
cpdef object arnext(Context ctx, bytes key)
@cython.locals(start=Index, end=Index, elements=Elements, width=Index, out=ReplyBuilder)
cpdef object argetrange(Context ctx, bytes key, bytes start_text, bytes end_text)
@cython.locals(high=Index, added=Index, walk=Walk, is_found=bint, position=Index)
cdef int _add_range(ReplyBuilder out, Elements elements, Index low, Index width, bint descends) except -1
@cython.locals(
    wanted=cython.longlong, elements=Elements, count=Index, length=Index, descends=bint, cursor=Index,
    recent=Index, wrapped=Index, out=ReplyBuilder,
)
cdef object _last_items(Context ctx, bytes key, bytes count_text, tuple args)
@cython.locals(
    limit=cython.longlong, elements=Elements, out=ReplyBuilder, walk=Walk, count=Py_ssize_t, mark=Py_ssize_t
)
cdef object _scan(Context ctx, bytes key, Index start, Index end, tuple args)
@cython.locals(
    elements=Elements, slices=Py_ssize_t, cursor=Index, fields=list, dense=Py_ssize_t,
    dense_elements=Py_ssize_t,
)
cdef object _info(Context ctx, bytes key, tuple args)
