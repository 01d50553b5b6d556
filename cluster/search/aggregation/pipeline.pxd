cimport cython

from starling.cluster.search.aggregation.budget cimport Budget
from starling.cluster.search.aggregation.values cimport identity, size_of


@cython.final
cdef class Pipeline:
    cdef Budget _budget
    cdef object _snapshot, _request, _rng, _total, _rows, _names, _implicit
    cdef bint _has_documents, _has_loaded_all, _is_sorted


cdef object _id_of(dict row)
@cython.locals(values=list, has_lists=bint)
cdef object _group_keys(dict row, list names)
