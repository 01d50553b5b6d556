cimport cython

from starling.cluster.commands.keys.generic cimport lookup_no_touch, type_of
from starling.cluster.server.context cimport Context
from starling.cluster.server.scan_cursors cimport ScanCursors, awaits_other_node
from starling.protocol.glob cimport Glob


@cython.locals(glob=Glob)
cdef object _keys(Context ctx, bytes pattern)
@cython.locals(
    cursors=ScanCursors, is_routed=cython.bint, slot=cython.int, end=cython.int, next_slot=cython.int,
    rest=cython.longlong, position=cython.longlong, next_rest=cython.longlong, found=list)
cdef object _scan(Context ctx, object cursor, object options)
@cython.locals(glob=Glob, kind=bytes)
cpdef list filter_scanned(Context ctx, list found, object options)
cdef object _random_key(Context ctx)
