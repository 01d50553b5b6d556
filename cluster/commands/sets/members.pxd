cimport cython

from starling.cluster.commands.arguments cimport ScanOptions, positive, scan_cursor, scan_options
from starling.cluster.commands.collections cimport random_count, report_removed
from starling.cluster.server.context cimport Context
from starling.cluster.server.scan_cursors cimport ScanCursors, awaits_other_node
from starling.cluster.store.values.sampling cimport random_index
from starling.cluster.store.values.set cimport Set
from starling.protocol.keyslot cimport key_slot
from starling.protocol.resp.builder cimport ReplyBuilder


cdef Set _for_read(Context ctx, bytes key)
@cython.locals(value=Set, count=Py_ssize_t)
cdef object _add(Context ctx, bytes key, tuple members)
@cython.locals(value=Set, count=Py_ssize_t)
cdef object _remove(Context ctx, bytes key, tuple members)
@cython.locals(out=ReplyBuilder)
cpdef object members_reply(Context ctx, Set value)
@cython.locals(value=Set, out=ReplyBuilder)
cdef object _contains_each(Context ctx, bytes key, tuple members)
@cython.locals(source_set=Set, destination_set=Set)
cdef object _move(Context ctx, bytes source, bytes destination, bytes member)
@cython.locals(value=Set)
cdef object _pop(Context ctx, bytes key)
@cython.locals(value=Set, left=cython.longlong, found=list, out=ReplyBuilder)
cdef object _pop_several(Context ctx, bytes key, long long count)
@cython.locals(value=Set, count=cython.longlong, found=list, out=ReplyBuilder)
cdef object _random_members(Context ctx, bytes key, tuple options)
@cython.locals(value=Set, out=ReplyBuilder, options=ScanOptions, start=Py_ssize_t, stop=Py_ssize_t,
               cursors=ScanCursors, slot=cython.int, position=cython.longlong)
cdef object _scan(Context ctx, bytes key, object cursor, tuple args)
