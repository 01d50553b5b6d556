cimport cython

from starling.cluster.search.bitmaps cimport bitmap_of
from starling.cluster.search.indexing.snapshot cimport Snapshot
from starling.cluster.search.query.tree cimport (
    And, FieldNode, Missing, Nearest, Not, Optional, Or, Tags, Term, VectorRange
)

cdef object _NO_IDS
cdef dict _COSTS


@cython.final
cdef class Found:
    cdef public object ids, kept_kinds
    cdef public dict distances, matched


cdef _noted(Snapshot snapshot, node, ids, Found found)
cdef _candidates(Snapshot snapshot, among)
cdef _kept(Snapshot snapshot, among)
