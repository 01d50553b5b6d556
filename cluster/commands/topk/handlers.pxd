cimport cython

from starling.cluster.commands.allocations cimport check_allocation
from starling.cluster.commands.arguments cimport float64
from starling.cluster.commands.bloom.common cimport info_reply, is_client, parse_depth, zeroed
from starling.cluster.commands.new_values cimport create_key
from starling.cluster.commands.tokens cimport int64_between
from starling.cluster.server.context cimport Context
from starling.cluster.store.cms.cells cimport cell
from starling.cluster.store.topk.ranking cimport Ranking
from starling.cluster.store.topk.value_type cimport TopK
from starling.protocol.resp.builder cimport ReplyBuilder

cdef long long _INCREMENT_MAX


@cython.locals(ranking=Ranking)
cpdef object topk_info(Context ctx, bytes key)
cdef object _reserve(Context ctx, bytes key, object size_text, tuple args)
@cython.locals(ranking=Ranking, expelled=list, at=Py_ssize_t)
cdef object _add(Context ctx, bytes key, tuple items)
@cython.locals(ranking=Ranking, amounts=list, expelled=list, at=Py_ssize_t)
cdef object _incrby(Context ctx, bytes key, tuple pairs)
@cython.locals(ranking=Ranking, reply=ReplyBuilder, positions=list, at=Py_ssize_t)
cdef object _list(Context ctx, bytes key, tuple args)
cdef Ranking _content(TopK sketch)
cdef object _size(Context ctx, object text, str message)
@cython.locals(ranking=Ranking, replies=list, at=Py_ssize_t)
cdef object _look_up(Context ctx, bytes key, tuple items, bint counts)
