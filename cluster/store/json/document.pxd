cimport cython

from starling.cluster.store.json.branch cimport fitted, size_of, text_of
from starling.cluster.store.json.nodes cimport child, with_child
from starling.protocol.value_types cimport DeclaredValue


@cython.final
@cython.no_gc
cdef class Match:
    cdef readonly Match parent
    cdef readonly object key, node
    cdef readonly int depth

    cpdef tuple location(self)


@cython.final
@cython.no_gc
cdef class Document(DeclaredValue):
    cpdef bytes text(self)
    cpdef Match top(self)
    cpdef replace(self, Match match, object node)
    cpdef bint refresh(self, Match match) except -1


@cython.locals(match=Match)
cpdef Match new_match(Match parent, object key, object node)
