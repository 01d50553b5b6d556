cimport cython

from starling.cluster.search.bitmaps cimport Ids, Numbers
from starling.cluster.search.fields.base cimport FieldIndex
from starling.cluster.search.fields.number_order cimport NumberOrder
from starling.cluster.store.json.nodes cimport kind_of
from starling.protocol.doubles cimport parse_decimal

cdef double _ALL_INTEGERS, _OVER_HALF_AN_ULP


@cython.final
cdef class NumericIndex(FieldIndex):
    cdef readonly object firsts
    cdef public object present, irregular, rounded
    cdef readonly NumberOrder _order


@cython.locals(high=double, low=double, spacing=double, lowest=double, highest=double, number=double,
               before=double, size=double, added=double, at=size_t)
cdef tuple _summary(Numbers numbers, Ids ids)
