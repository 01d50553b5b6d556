from starling.cluster.search.bitmaps cimport Ids
from starling.cluster.store.values.geoshapes cimport Shape

cdef list _inside(Shape shape, Ids ids, const double[::1] scores)
