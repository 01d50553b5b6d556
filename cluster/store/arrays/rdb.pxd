cimport cython

from starling.cluster.store.arrays.elements cimport Elements
from starling.cluster.store.arrays.slices cimport Index, Walk
from starling.cluster.store.arrays.spans cimport integer_text
from starling.protocol.doubles cimport format_shortest
from starling.protocol.rdb.source cimport Source
from starling.protocol.rdb.writer cimport Writer

cdef Index _STRING, _INTEGER, _DOUBLE, _SHORT_STRING, _INDEX_MAX
cdef double _PLAIN_MAX
cdef Py_ssize_t _SHORT_BYTES_MAX

@cython.locals(count=Index, has_cursor=Index)
cpdef object read_header(Source source, Elements elements)
@cython.locals(start=Py_ssize_t, index=Index)
cpdef object read_elements(Source source, Elements elements, Index count)
@cython.locals(index=Index)
cdef Index _read_index(Source source) except? 0xFFFFFFFF
@cython.locals(tag=Index)
cdef bytes _read_value(Source source)
@cython.locals(text=bytes)
cdef bytes _double_text(double number)
cdef bint _write_some(Writer writer, Walk walk, Py_ssize_t full) except -1
