from starling.protocol.rdb.decode cimport Source
from starling.protocol.rdb.file_records cimport KeyRecord


cdef class FileReader:
    cdef public bint is_done
    cdef bint _checksum, _is_last
    cdef Source _source
    cdef list _chunks
    cdef long long _databases, _base, _mark, _unjoined_bytes, _wanted_bytes
    cdef int _database, _version
    cdef object _crc

    cdef object _next(self, Source source)
