cimport cython

from starling.cluster.commands.expirations cimport (
    StringOptions,
    expires_now,
    getex_options,
    parse_set_expiry,
    set_options,
)
from starling.cluster.commands.overwrites cimport overwrite
from starling.cluster.commands.strings.comparisons cimport compare
from starling.cluster.commands.tokens cimport int64, int64_between
from starling.cluster.server.context cimport Context
from starling.cluster.store.key_entry cimport KeyEntry, expiry_of, string_size, value_in
from starling.cluster.store.prefetch cimport prefetch_next
from starling.cluster.store.string_edits cimport write_in_place
from starling.cluster.store.values.bits cimport padded
from starling.protocol.resp.primitives cimport decimal


cdef object _get(Context ctx, bytes key)
cdef object _immutable(Context ctx, bytes key, object value)
@cython.locals(index=Py_ssize_t)
cdef object _mget(Context ctx, tuple keys)
cdef object _strlen(Context ctx, bytes key)
@cython.locals(start=cython.longlong, end=cython.longlong, size=cython.longlong)
cdef object _getrange(Context ctx, bytes key, object start_text, object end_text)
@cython.locals(options=StringOptions, expire_ms=cython.longlong, is_conditional=cython.bint)
cdef object _set_with_options(Context ctx, bytes key, object value, tuple args)
cdef _propagate_set(Context ctx, StringOptions options, long long expire_ms)
cpdef list set_command(bytes key, object value, long long expire_ms)
cdef bint _may_set(StringOptions options, KeyEntry entry) except -1
cdef object _setnx(Context ctx, bytes key, object value)
cdef object _getset(Context ctx, bytes key, object value)
cdef object _getdel(Context ctx, bytes key)
@cython.locals(options=StringOptions, expire_ms=cython.longlong)
cdef object _getex(Context ctx, bytes key, tuple args)
@cython.locals(pos=Py_ssize_t)
cdef object _msetnx(Context ctx, tuple pairs)
@cython.locals(options=StringOptions, size=Py_ssize_t, pos=Py_ssize_t, expire_ms=cython.longlong, at_ms=cython.longlong)
cdef object _msetex(Context ctx, object numkeys, tuple args)
@cython.locals(entry=KeyEntry, size=Py_ssize_t)
cdef object _append(Context ctx, bytes key, object value)
@cython.locals(offset=cython.longlong, size=cython.longlong, entry=KeyEntry)
cdef object _setrange(Context ctx, bytes key, object offset_text, object value)
@cython.locals(pos=Py_ssize_t)
cdef _store_all(Context ctx, tuple pairs)
cdef _store(Context ctx, bytes key, object value, long long expire_ms=*)
cdef object _set_with_ttl(Context ctx, bytes key, object value, long long expire_ms)
cdef long long _expiry(KeyEntry entry) except? -1
@cython.locals(size=Py_ssize_t)
cdef Py_ssize_t _size(KeyEntry entry) except -1
cdef object _string(KeyEntry entry)
cdef _check_size(Context ctx, long long offset, Py_ssize_t added)
