cimport cython

from starling.cluster.store.key_entry cimport KeyEntry, expiry_of, value_in
from starling.cluster.store.keyspace cimport Keyspace
from starling.cluster.store.large_writes cimport is_large
from starling.cluster.store.values.packed cimport Packed
from starling.protocol.rdb.encode cimport payload_version, write_key_metadata
from starling.protocol.rdb.file_records cimport KeyRecord
from starling.protocol.rdb.source cimport Source, open_payload
from starling.protocol.rdb.writer cimport Writer

cdef int _STRING, _HASH_LISTPACK, _ZSET_LISTPACK
cdef dict _READERS


cdef class Loader:
    cdef public long long keys_loaded
    cdef long long _alive_at_ms
    cdef object _databases
    cdef dict __dict__

    @cython.locals(left=Py_ssize_t)
    cdef bint _load_some(self, object parts) except -1
    @cython.locals(database=Keyspace, is_new=bint)
    cdef object _put(self, KeyRecord part)


@cython.locals(kind=int, writer=Writer)
cpdef bytes payload_of(object value, bint compress, Py_ssize_t plain_bytes, int version)
cdef int _direct_type(object value, int version) except -2
cdef bint _is_ambiguous_listpack(Packed value) except -1
cdef _write_value(Writer writer, object value, int kind)
@cython.locals(source=Source, kind=int)
cpdef object restore(bytes payload, object limits=*, bint checksum=*, bint repairs=*, bint relaxed=*)
cpdef object _read_directly(object limits, Source source, int kind)
@cython.locals(kind=int, in_steps=bint)
cdef object _write_entry(Writer writer, bytes key, KeyEntry entry, object uses)
