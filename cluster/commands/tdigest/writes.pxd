cimport cython

from starling.cluster.commands.allocations cimport allocation_refusal, check_allocation
from starling.cluster.commands.arguments cimport float64
from starling.cluster.commands.new_values cimport create_key
from starling.cluster.commands.tdigest.access cimport existing
from starling.cluster.commands.tokens cimport int64, is_option
from starling.cluster.server.context cimport Context
from starling.cluster.store.tdigest.sketch cimport Sketch
from starling.cluster.store.tdigest.value_type cimport TDigest

cdef double _CLIENT_WEIGHT_MAX, _STREAM_WEIGHT_MAX


cpdef object reset(Context ctx, bytes key)
@cython.locals(sketch=Sketch, values=list, at=Py_ssize_t, value=double)
cdef object _add(Context ctx, bytes key, tuple texts)
@cython.locals(
    count=cython.longlong, old=TDigest, sources=list, source=Sketch, sketch=Sketch, largest=cython.longlong,
    nodes=Py_ssize_t, weight=double, has_grown=bint,
)
cdef object _merge(Context ctx, bytes destination, object numkeys, tuple args)
cdef tuple _merge_options(Context ctx, tuple args)
@cython.locals(compression=cython.longlong)
cdef object _compression(object text)
@cython.locals(sketch=Sketch)
cdef Sketch _new_sketch(Context ctx, object compression)
@cython.locals(total=double, room=Py_ssize_t)
cdef int _prepare(Context ctx, Sketch sketch, Py_ssize_t nodes, double weight) except -1
cdef object _changed(Context ctx, bytes key, bytes event)
