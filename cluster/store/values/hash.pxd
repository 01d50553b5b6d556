cimport cython

from starling.cluster.store.values.field_table cimport FieldTable
from starling.cluster.store.values.packed cimport Packed
from starling.cluster.store.values.sampling cimport scan_stop
from starling.protocol.rdb.source cimport Source
from starling.protocol.rdb.writer cimport Writer
from starling.protocol.resp.builder cimport ReplyBuilder

cdef Py_ssize_t SMALL_FIELDS_MAX, SMALL_BYTES_MAX, WALKS_MAX


@cython.no_gc
cdef class Hash(Packed):
    cdef int _width(self) noexcept
    cdef Py_ssize_t _position(self, Py_ssize_t index) noexcept
    @cython.locals(position=Py_ssize_t)
    cdef Py_ssize_t _append(self, bytes field, bytes value) except -1
    @cython.locals(table=FieldTable, flat=list)
    cdef FieldTable _unpack(self)
    @cython.locals(table=FieldTable, index=Py_ssize_t, size=Py_ssize_t, longest=Py_ssize_t)
    cpdef fill(self, list flat, object limits, bint packed)

    cpdef FieldTable table(self)
    @cython.locals(table=FieldTable)
    cpdef Py_ssize_t size(self) except -1
    @cython.locals(table=FieldTable)
    cpdef Py_ssize_t locate(self, bytes field) except -2
    @cython.locals(table=FieldTable)
    cpdef bytes value_at(self, Py_ssize_t position)
    @cython.locals(table=FieldTable)
    cpdef Py_ssize_t value_length_at(self, Py_ssize_t position) except -1
    cpdef long long expiry_at(self, Py_ssize_t position) except -1
    @cython.locals(table=FieldTable)
    cpdef delete_at(self, Py_ssize_t position)
    @cython.locals(position=Py_ssize_t)
    cpdef bytes get(self, bytes field)
    @cython.locals(table=FieldTable, position=Py_ssize_t, size=Py_ssize_t, more_bytes=Py_ssize_t, is_converted=cython.bint)
    cpdef Py_ssize_t store(self, bytes field, bytes value, object limits) except -1
    @cython.locals(size=Py_ssize_t)
    cpdef bint set(self, bytes field, bytes value, object limits=*) except -1
    @cython.locals(position=Py_ssize_t)
    cpdef bint delete(self, bytes field) except -1

    @cython.locals(table=FieldTable)
    cpdef list field_range(self, Py_ssize_t start, Py_ssize_t stop)
    @cython.locals(table=FieldTable, found=list, index=Py_ssize_t)
    cpdef list flat_range(self, Py_ssize_t start, Py_ssize_t stop)
    @cython.locals(table=FieldTable, found=list, flat=list, index=Py_ssize_t, position=Py_ssize_t)
    cpdef list items_at(self, list indexes, bint with_values)
    @cython.locals(table=FieldTable, position=Py_ssize_t)
    cpdef write_value(self, ReplyBuilder out, bytes field)
    @cython.locals(table=FieldTable, position=Py_ssize_t)
    cpdef write_range(self, ReplyBuilder out, Py_ssize_t start, Py_ssize_t stop, bint with_fields, bint with_values)
    @cython.locals(size=Py_ssize_t, stop=Py_ssize_t)
    cpdef tuple scan_range(self, object cursor, Py_ssize_t count)

    @cython.locals(size=Py_ssize_t, start=Py_ssize_t)
    cpdef write_rdb(self, Writer writer)
    @cython.locals(size=Py_ssize_t)
    cpdef bint read_listpack(self, bytes data, object limits) except -1
    @cython.locals(size=Py_ssize_t, flat=list, table=FieldTable, index=Py_ssize_t)
    cpdef read_fields(self, Source source, object limits)
