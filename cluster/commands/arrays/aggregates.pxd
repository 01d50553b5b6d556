cimport cython

from starling.cluster.commands.arrays.access cimport elements_at, parse_index
from starling.cluster.commands.arrays.numbers cimport Number
from starling.cluster.server.context cimport Context
from starling.cluster.store.arrays.elements cimport Elements
from starling.cluster.store.arrays.slices cimport Index, Walk, integer_code

cdef int _SUM, _MIN, _MAX, _AND, _OR, _XOR, _MATCH, _USED
cdef long long _UNITS, _SAFE_SUM
cdef dict _OPERATIONS

@cython.locals(operation=int, elements=Elements, walk=Walk)
cdef object _aggregate(Context ctx, bytes key, Index start, Index end, bytes name, tuple args)
@cython.locals(code=cython.longlong, count=Py_ssize_t)
cdef Py_ssize_t _count_equal(Walk walk, bytes text) except -1
@cython.locals(number=Number, whole=cython.longlong, fraction=cython.longlong, is_found=bint, carried=object)
cdef object _sum(Walk walk)
@cython.locals(
    number=Number, whole=cython.longlong, fraction=cython.longlong, best_whole=cython.longlong,
    best_fraction=cython.longlong,
)
cdef object _extreme(Walk walk, long long sign)
@cython.locals(number=Number, bits=cython.longlong, whole=cython.longlong, is_found=bint)
cdef object _bits(Walk walk, int operation)
