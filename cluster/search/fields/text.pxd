cimport cython

from starling.cluster.search.bitmaps cimport united
from starling.cluster.search.text.corpus cimport Corpus
from starling.cluster.search.fields.base cimport FieldIndex
from starling.cluster.search.text.occurrences cimport Part
from starling.cluster.search.query.tree cimport And, Optional, Or, Pattern, Term
from starling.cluster.search.words cimport folded_words


@cython.final
cdef class TextField(FieldIndex):
    cdef readonly object terms
    cdef readonly bint is_stemmed
    cdef Corpus _corpus
    cdef object _number
    cdef bint _is_first, _keeps_empty


@cython.final
cdef class TextIndex:
    cdef readonly Corpus corpus
    cdef readonly object vocabulary
    cdef dict _fields
    cdef bint _is_turkish

    cdef list _fields_of(self, Term term)
    cpdef list variants(self, Term term)
    cdef Pattern _folded(self, Pattern pattern)
