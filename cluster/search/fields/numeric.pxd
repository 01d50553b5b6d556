cimport cython

from starling.cluster.search.fields.base cimport FieldIndex
from starling.cluster.search.fields.number_order cimport NumberOrder
from starling.protocol.doubles cimport parse_decimal


@cython.final
cdef class NumericIndex(FieldIndex):
    cdef readonly object field, present, firsts
    cdef readonly NumberOrder _order
