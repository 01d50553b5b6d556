cimport cython

from starling.cluster.store.values.field_table cimport FieldTable
from starling.cluster.store.values.hash cimport Hash
from starling.protocol.rdb.source cimport Source
from starling.protocol.rdb.writer cimport Writer


@cython.no_gc
cdef class ExpiringHash(Hash):
    cdef int _width(self) noexcept
    cdef Py_ssize_t _position(self, Py_ssize_t index) noexcept
    @cython.locals(position=Py_ssize_t)
    cdef Py_ssize_t _append(self, bytes field, bytes value) except -1
    @cython.locals(table=FieldTable, times=list, index=Py_ssize_t, indexed_ms=cython.longlong)
    cdef FieldTable _unpack(self)

    @cython.locals(size=Py_ssize_t)
    cpdef bint set(self, bytes field, bytes value, object limits=*) except -1
    @cython.locals(table=FieldTable)
    cpdef long long expiry_at(self, Py_ssize_t position) except -1
    @cython.locals(table=FieldTable)
    cpdef expire_at(self, Py_ssize_t position, long long at_ms)
    @cython.locals(position=Py_ssize_t)
    cpdef bint persist(self, bytes field) except -1
    @cython.locals(table=FieldTable, found=list, position=Py_ssize_t, index=Py_ssize_t)
    cpdef list expiry_range(self, Py_ssize_t start, Py_ssize_t stop)
    @cython.locals(table=FieldTable, position=Py_ssize_t, at_ms=cython.longlong, earliest_ms=cython.longlong, _=Py_ssize_t)
    cpdef long long earliest_ms(self) except -1
    @cython.locals(table=FieldTable)
    cpdef long long indexed_at_ms(self) except -1
    @cython.locals(table=FieldTable)
    cpdef set_indexed(self, long long at_ms)
    cpdef bint is_due(self, long long now_ms) except -1
    @cython.locals(table=FieldTable, expired=list, index=Py_ssize_t, times=list, fields=list, due=list)
    cpdef list purge(self, long long now_ms, Py_ssize_t limit=*)
    @cython.locals(expired=list, position=Py_ssize_t)
    cpdef list purge_named(self, long long now_ms, list fields)
    @cython.locals(result=ExpiringHash, position=Py_ssize_t, stored=Py_ssize_t)
    cpdef ExpiringHash copy_named(self, list fields)

    @cython.locals(plain=Hash)
    cpdef bytes listpack(self)
    @cython.locals(
        earliest_ms=cython.longlong, at_ms=cython.longlong, is_valkey=cython.bint, times=list, flat=list,
        size=Py_ssize_t, start=Py_ssize_t, index=Py_ssize_t)
    cpdef write_rdb(self, Writer writer)
    @cython.locals(
        earliest_ms=cython.longlong, latest_ms=cython.longlong, delta=cython.ulonglong,
        size=Py_ssize_t, index=Py_ssize_t, position=Py_ssize_t)
    cpdef bint read_with_expiries(self, Source source, object limits) except -1


@cython.locals(result=ExpiringHash, table=FieldTable, flat=list, elements=list, index=Py_ssize_t)
cpdef ExpiringHash with_expiries(Hash plain)
