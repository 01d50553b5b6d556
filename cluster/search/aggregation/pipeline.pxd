cimport cython

from starling.cluster.search.budget cimport Budget
from starling.cluster.search.aggregation.values cimport identity, size_of


cdef class Pipeline:
    cdef readonly Budget _budget
    cdef public object _schema, _request, _rng, _total, _rows, _names, _implicit, _last_key
    cdef public object _counter, _failure
    cdef readonly bint _has_documents, _has_loaded_all, _is_sorted


cdef class LocalPipeline(Pipeline):
    cdef readonly object _snapshot, _batch


cdef object _id_of(dict row)
@cython.locals(values=list, has_lists=bint)
cdef object _group_keys(dict row, list names)
