cimport cython

from starling.cluster.commands.expirations cimport expires_now
from starling.cluster.commands.keys.generic cimport put_new
from starling.cluster.commands.overwrites cimport overwritten_type
from starling.cluster.commands.tokens cimport int64, is_option
from starling.cluster.server.context cimport Context
from starling.cluster.store.dump cimport payload_of, restore

cdef long long _INT64_MAX


@cython.final
cdef class _Options:
    cdef bint replace, absolute
    cdef long long idle_s, frequency


cdef object _dump(Context ctx, bytes key)
@cython.locals(options=_Options, ttl_ms=cython.longlong, base_ms=cython.longlong, expire_ms=cython.longlong)
cdef object _restore(Context ctx, bytes key, object ttl_text, bytes payload, tuple args)
cdef _set_lru_or_lfu(Context ctx, bytes key, _Options options)
@cython.locals(options=_Options, at=Py_ssize_t)
cdef _Options _options(tuple args)
cdef object _value(Context ctx, bytes key, bytes payload)
