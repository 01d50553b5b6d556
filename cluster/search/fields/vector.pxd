cimport cython

from starling.cluster.search.budget cimport Budget
from starling.cluster.search.fields.base cimport FieldIndex


@cython.final
cdef class _Nearest:
    cdef readonly object _keys, _count, _accepts_nan, _held, limit
    cdef readonly Budget budget
    cdef dict _entries


@cython.final
cdef class VectorIndex(FieldIndex):
    cdef readonly object _options, _space, _encoder, _blocks
