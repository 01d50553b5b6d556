cimport cython

from starling.protocol.rdb.source cimport Source
from starling.protocol.rdb.file_records cimport KeyRecord

cdef int _STRING, _EXPIRE_MS, _IDLE, _FREQUENCY, _LAST_COMMON


cdef class FileReader:
    cdef public bint is_done, has_checksum
    cdef bint _checksum, _relaxed, _is_last, _skips_values, _keeps_importing, _is_next_large
    cdef Source _source
    cdef list _chunks
    cdef long long _databases, _base, _mark, _unjoined_bytes, _wanted_bytes
    cdef public int database, version
    cdef public bytes pending_producers
    cdef public list skipped_modules
    cdef public dict templates
    cdef public set importing_slots
    cdef object _crc, _on_unsupported, _on_module_string, _read_value, _read_large, _large

    @cython.locals(code=int, expire_ms=cython.longlong, metadata=str)
    cdef object _next(self, Source source)
    @cython.locals(part=KeyRecord)
    cdef KeyRecord _key(self, bytes key, object record, long long expire_ms, object idle_s, object frequency)
    cdef object _value(self, Source source, int kind)
