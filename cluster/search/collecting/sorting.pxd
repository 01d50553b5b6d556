cimport cython

from starling.cluster.search.bitmaps cimport block_of
from starling.cluster.search.collecting.best cimport Best


@cython.final
cdef class Order:
    cdef readonly object value_of, ids_per_step, numbers
    cdef readonly bint is_descending
