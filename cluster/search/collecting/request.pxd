cimport cython

from starling.cluster.search.query.options cimport QueryOptions
from starling.cluster.search.query.parser cimport check_field, parse_query

cdef frozenset _FLAGS, _UNSUPPORTED


@cython.final
cdef class SearchRequest:
    cdef public QueryOptions options
    cdef public set flags
    cdef public object offset, count, sort_by, is_descending, returned, markup, tree
    cdef list _filters

    cdef _take(self, list args, Py_ssize_t at)
    cdef _take_order(self, list args, Py_ssize_t at)


cdef tuple _limit(list args, object most)
