cimport cython

from starling.cluster.store.values.integers cimport parse_integer


@cython.final
@cython.no_gc
cdef class QueryOptions:
    cdef public object dialect, params, language, scorer, timeout_ms, in_keys, in_fields, slop
    cdef public object max_results, min_prefix, max_expansions, notes
    cdef public bint is_verbatim, keeps_stopwords, is_in_order

    cpdef take(self, args, Py_ssize_t at)


cdef _unsigned(args, Py_ssize_t at, str if_absent)
