cimport cython

from starling.cluster.commands.arguments cimport ScanOptions, scan_cursor, scan_options
from starling.cluster.commands.collections cimport random_count, report_removed
from starling.cluster.commands.float_sums cimport float_sum, is_finite_float
from starling.cluster.commands.tokens cimport int64, is_option
from starling.cluster.server.context cimport Context
from starling.cluster.server.scan_cursors cimport ScanCursors, awaits_other_node
from starling.cluster.store.values.field_table cimport FieldTable
from starling.cluster.store.values.hash cimport Hash
from starling.cluster.store.values.integers cimport integer_text
from starling.cluster.store.values.sampling cimport random_indexes
from starling.protocol.keyslot cimport key_slot
from starling.protocol.resp.builder cimport ReplyBuilder

cdef long long _INT64_MAX
cdef list _NO_FIELDS


cpdef list expiry_commands(bytes key, Hash value, bytes field)
cdef Hash _for_read(Context ctx, bytes key)
@cython.locals(value=Hash)
cdef Hash _for_write(Context ctx, bytes key)
@cython.locals(value=Hash)
cdef Hash _whole(Context ctx, bytes key)
@cython.locals(table=FieldTable)
cdef FieldTable _table_with_expired(Context ctx, Hash value)
@cython.locals(table=FieldTable, found=list, index=Py_ssize_t, now_ms=cython.longlong, at_ms=cython.longlong)
cdef list _live_indexes(Context ctx, Hash value, Py_ssize_t start, Py_ssize_t stop)
@cython.locals(value=Hash, table=FieldTable)
cdef object _length(Context ctx, bytes key)
cpdef list _draw(Hash value, list live, bint with_values, object random, long long count)
@cython.locals(value=Hash, pos=Py_ssize_t, added=Py_ssize_t)
cdef object _set_fields(Context ctx, bytes key, tuple args, object name)
@cython.locals(value=Hash)
cdef object _set_if_missing(Context ctx, bytes key, bytes field, bytes text)
@cython.locals(value=Hash, out=ReplyBuilder)
cdef object _get_fields(Context ctx, bytes key, tuple fields)
@cython.locals(value=Hash, out=ReplyBuilder, size=Py_ssize_t, live=list, index=Py_ssize_t)
cdef object _get_all(Context ctx, bytes key, bint with_fields, bint with_values)
@cython.locals(value=Hash, count=Py_ssize_t)
cdef object _delete_fields(Context ctx, bytes key, tuple fields)
@cython.locals(value=Hash, start=cython.longlong, total=object)
cdef object _increment(Context ctx, bytes key, bytes field, long long step)
@cython.locals(value=Hash)
cdef object _increment_float(Context ctx, bytes key, bytes field, bytes increment)
@cython.locals(value=Hash, out=ReplyBuilder, with_values=cython.bint, count=cython.longlong, found=list, pos=Py_ssize_t)
cdef object _random_fields(Context ctx, bytes key, tuple options)
@cython.locals(
    value=Hash, out=ReplyBuilder, options=ScanOptions, fields=list, indexes=list,
    start=Py_ssize_t, stop=Py_ssize_t, width=Py_ssize_t, index=Py_ssize_t,
    cursors=ScanCursors, slot=cython.int, position=cython.longlong)
cdef object _scan(Context ctx, bytes key, object cursor, tuple args)
