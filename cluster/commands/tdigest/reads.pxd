cimport cython

from starling.cluster.commands.arguments cimport float64
from starling.cluster.commands.bloom.common cimport info_reply
from starling.cluster.commands.tdigest.access cimport existing
from starling.cluster.commands.tokens cimport int64
from starling.cluster.server.context cimport Context
from starling.cluster.store.tdigest.estimates cimport cdf, quantile, trimmed_mean
from starling.cluster.store.tdigest.sketch cimport Sketch

cdef int _QUANTILE, _CDF, _RANK, _REVRANK, _BYRANK, _BYREVRANK
cdef long long _INT64_MAX
cdef list _FORM


@cython.locals(sketch=Sketch)
cpdef object minimum(Context ctx, bytes key)
@cython.locals(sketch=Sketch)
cpdef object maximum(Context ctx, bytes key)
@cython.locals(sketch=Sketch, low=double, high=double)
cpdef object mean(Context ctx, bytes key, object low_text, object high_text)
@cython.locals(sketch=Sketch)
cpdef object info(Context ctx, bytes key)
@cython.locals(sketch=Sketch, replies=list, at=Py_ssize_t, value=double)
cdef list _each(Context ctx, bytes key, tuple texts, int kind)
@cython.locals(fraction=double)
cdef double _quantile(Sketch sketch, object text) except? -1
@cython.locals(value=double, below=double, rank=cython.longlong)
cdef long long _rank(Sketch sketch, object text, bint is_reversed) except? -3
@cython.locals(rank=cython.longlong)
cdef double _at_rank(Sketch sketch, object text, bint is_reversed) except? -1
cdef long long _whole(double weight) noexcept
