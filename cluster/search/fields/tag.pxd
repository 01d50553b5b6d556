cimport cython

from starling.cluster.search.fields.base cimport FieldIndex
from starling.cluster.search.text.terms cimport Terms
from starling.cluster.search.words cimport folded, lowered


@cython.final
cdef class TagIndex(FieldIndex):
    cdef readonly Terms terms
    cdef readonly dict spellings
    cdef public object irregular
    cdef object _separator, _spelling_bytes
    cdef bint _folds, _keeps_empty

    cdef list _split(self, bytes value)
    cpdef shown(self, object tag)
    cpdef list shown_among(self, list tags, object ids)
