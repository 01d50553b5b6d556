cimport cython

from starling.cluster.store.keyspace cimport Keyspace
from starling.cluster.store.table cimport KeyEntry
from starling.protocol.rdb.file_records cimport KeyRecord


cdef class Loader:
    cdef dict __dict__

    @cython.locals(database=Keyspace)
    cdef object _put(self, KeyRecord part)


cdef object _record(object value)
