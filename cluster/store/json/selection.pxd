cimport cython

from starling.cluster.store.json.branch cimport size_of, text_of
from starling.cluster.store.json.document cimport Document, Match, new_match
from starling.cluster.store.json.nodes cimport (
    are_equal, child, children, is_container, kind_of, length, names_of,
)
from starling.cluster.store.json.path cimport Comparison, Filter, Query
from starling.cluster.store.json.scalars cimport number_of, unquoted
from starling.cluster.store.json.scanning cimport byte_at, find_text, item_end, replaced, sliced

cdef int _BASE_VISITS, _VISITS_PER_BYTE, _BYTES_PER_VISIT, _BASE_HELD_BYTES, _HELD_BYTES_PER_BYTE


@cython.final
@cython.no_gc
cdef class _Selection:
    cdef Match _top
    cdef long long _left, _spare_bytes, _patterns
    cdef bint _locates, _is_limited
    cdef dict _known

    @cython.locals(per_byte=cython.longlong)
    cdef list run(self, Match top, list steps, bint is_limited, bint locates)
    cdef inline int _spend(self, long long visits) except -1
    cdef inline int _hold(self, object node) except -1
    cdef _add(self, list found, Match parent, object key, object node)
    @cython.locals(match=Match, number=Py_ssize_t)
    cdef list _follow(self, Match start, list steps)
    cdef _add_child(self, list found, Match match, object key)
    cdef _add_slice(self, list found, Match match, object bounds)
    @cython.locals(names=list, position=Py_ssize_t)
    cdef _add_children(self, list found, Match match, Filter condition)
    @cython.locals(names=list, position=Py_ssize_t)
    cdef _descend(self, list found, Match match, object following)
    @cython.locals(tests=list)
    cdef bint _holds(self, Filter condition, object node) except -1
    cdef bint _compares(self, Comparison test, object node) except -1
    cdef bint _searches(self, object string, object pattern) except -1
    @cython.locals(query=Query)
    cdef object _value(self, object term, object node)
    cdef object _single(self, Query query, object node)


@cython.locals(selection=_Selection)
cpdef list select(Document document, list steps, bint is_limited, bint locates)
cdef bytes _pruned(bytes text, bytes name, bint locates)
cdef object _ordered(bytes text, str kind)
