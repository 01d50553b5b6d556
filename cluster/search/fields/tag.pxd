cimport cython

from starling.cluster.search.fields.base cimport FieldIndex
from starling.cluster.search.text.terms cimport Terms
from starling.cluster.search.words cimport folded


@cython.final
cdef class TagIndex(FieldIndex):
    cdef readonly Terms terms
    cdef object _separator
    cdef bint _folds, _keeps_empty
