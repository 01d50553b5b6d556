cimport cython

from starling.cluster.search.bitmaps cimport bitmap_of
from starling.cluster.search.query.tree cimport (
    And, FieldNode, Missing, Nearest, Not, Optional, Or, Tags, Term, VectorRange
)

cdef object _NO_IDS
cdef dict _COSTS


@cython.final
cdef class Found:
    cdef public object ids
    cdef public dict distances, matched, unfiltered


cdef _candidates(snapshot, among)
cdef _kept(snapshot, among)
