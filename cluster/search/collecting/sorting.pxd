cimport cython

from starling.cluster.search.bitmaps cimport Ids


@cython.final
cdef class Order:
    cdef readonly object value_of, ids_per_step, numbers
    cdef readonly bint is_descending


cdef list _by_score(list keys, dict scores)
@cython.locals(rows=list, is_descending=bint)
cdef list _rows_before(tuple last, list keys, object ids, Order order)
cdef list _keys_before(bound, list keys, Ids ids, bint is_descending)
