cimport cython


@cython.locals(rows=list, is_descending=bint)
cdef list _rows_before(tuple last, list keys, object ids, object order)
