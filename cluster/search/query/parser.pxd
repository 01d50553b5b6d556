cimport cython

from starling.cluster.search.query.conditions cimport parse_brackets, parse_tags
from starling.cluster.search.query.options cimport QueryOptions
from starling.cluster.search.query.tokens cimport Tokens
from starling.cluster.search.query.tree cimport And, Or, Pattern, Tags, Term
from starling.cluster.search.words cimport folded_words, words_of

cdef dict _POWERS, _LEGACY_POWERS, _KINDS

cpdef parse_query(text, schema, options)
cpdef check_field(schema, name, kind)


@cython.final
@cython.no_gc
cdef class _Parser:
    cdef Tokens tokens
    cdef object schema
    cdef QueryOptions options
    cdef dict powers, fields
    cdef Py_ssize_t depth, field_at, negations
    cdef tuple scope
    cdef bint is_scoped, is_explaining
    cdef set closed, phrases, compounds
    cdef list vectors, terms

    cdef object query(self)
    @cython.locals(count=Py_ssize_t)
    cdef bint skip_star(self) except -1
    @cython.locals(power=int)
    cdef object expression(self, int floor)
    cdef object joined(self, object kind, object left, object right)
    cdef object operand(self)
    cdef object field(self)
    cdef object checked(self, object node)
    cdef bint is_stopword(self, bytes word) except -1
    cdef object word(self)
    cdef object language(self)
    cdef object plain(self, object word)
    cdef object compound(self, object node, list pieces)
    cdef object legacy_words(self)
    cdef object term(self, object pattern, object language=*)
