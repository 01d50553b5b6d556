cimport cython

from starling.cluster.commands.arrays.access cimport index_reply, parse_cursor, parse_index
from starling.cluster.commands.new_values cimport create_key
from starling.cluster.commands.tokens cimport int64
from starling.cluster.server.context cimport Context
from starling.cluster.store.arrays.elements cimport Elements
from starling.cluster.store.arrays.slices cimport Index
from starling.cluster.store.arrays.value_type cimport Array

cdef Index _INDEX_MAX

@cython.locals(array=Array)
cdef Elements _existing(Context ctx, bytes key)
@cython.locals(array=Array)
cdef Array _array(Context ctx, bytes key)
@cython.locals(at=Py_ssize_t)
cdef int _check_indexes(tuple args, Py_ssize_t step) except -1
@cython.locals(more=Index, elements=Elements, added=Py_ssize_t)
cdef object _set(Context ctx, bytes key, Index index, tuple values)
@cython.locals(elements=Elements, added=Py_ssize_t, at=Py_ssize_t)
cdef object _set_each(Context ctx, bytes key, tuple args)
@cython.locals(elements=Elements, count=Index)
cdef object _insert(Context ctx, bytes key, tuple values)
@cython.locals(array=Array, size=Index, elements=Elements, index=Index)
cdef object _ring(Context ctx, bytes key, long long wanted_size, tuple values)
@cython.locals(cursor=Index, elements=Elements)
cpdef object arseek(Context ctx, bytes key, bytes index)
@cython.locals(elements=Elements, deleted=Py_ssize_t, at=Py_ssize_t, start=Index, end=Index)
cdef object _delete(Context ctx, bytes key, tuple args, Py_ssize_t step, bytes event)
