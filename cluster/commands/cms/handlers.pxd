cimport cython

from starling.cluster.commands.arguments cimport float64
from starling.cluster.commands.bloom.common cimport info_reply, parse_depth, zeroed
from starling.cluster.commands.new_values cimport create_key
from starling.cluster.commands.tokens cimport int64, int64_between, is_option
from starling.cluster.server.context cimport Context
from starling.cluster.store.cms.counters cimport Counters
from starling.cluster.store.cms.value_type cimport CountMinSketch
from starling.protocol.resp.builder cimport ReplyBuilder


cpdef object cms_initbydim(Context ctx, bytes key, object width_text, object depth_text)
cpdef object cms_initbyprob(Context ctx, bytes key, object error_text, object probability_text)
@cython.locals(counters=Counters)
cpdef object cms_info(Context ctx, bytes key)
@cython.locals(counters=Counters, reply=ReplyBuilder, at=Py_ssize_t, count=cython.longlong)
cdef object _incrby(Context ctx, bytes key, tuple pairs)
@cython.locals(counters=Counters, reply=ReplyBuilder, at=Py_ssize_t)
cdef object _query(Context ctx, bytes key, tuple items)
@cython.locals(count=Py_ssize_t, target=Counters, source=Counters, weights=dict, weight=object, at=Py_ssize_t)
cdef object _merge(Context ctx, bytes key, object count_text, tuple args)
cdef Counters _content(CountMinSketch sketch)
cdef _check_missing(Context ctx, bytes key)
cdef object _create(Context ctx, bytes key, object width, object depth)
@cython.locals(value=double)
cdef double _fraction(object text, str message) except -1
@cython.locals(rounded=double)
cdef object _depth_for(double probability)
cdef double _single(double value) except? -1
@cython.locals(count=cython.longlong)
cdef Py_ssize_t _source_count(object text, tuple args) except -1
