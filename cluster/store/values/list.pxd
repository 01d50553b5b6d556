cimport cython

from starling.cluster.store.values.elements cimport Elements
from starling.cluster.store.values.packed cimport Packed
from starling.cluster.store.values.scored_list cimport ScoredList
from starling.protocol.rdb.source cimport Source
from starling.protocol.rdb.writer cimport Writer
from starling.protocol.resp.builder cimport ReplyBuilder

cdef int _COUNT_MAX, _BYTES_MAX


@cython.final
@cython.no_gc
cdef class List(Packed):
    cdef Elements _stored(self)
    cdef Elements _stored_for(self, Py_ssize_t count, Py_ssize_t size)

    cpdef Py_ssize_t push(self, object elements, bint left) except -1
    cpdef push_one(self, bytes element, bint left)
    @cython.locals(position=Py_ssize_t)
    cpdef bytes pop(self, bint left)
    cpdef drop_end(self, Py_ssize_t count, bint left)
    cpdef keep(self, Py_ssize_t start, Py_ssize_t stop)

    cpdef bytes at(self, Py_ssize_t index)
    @cython.locals(size=Py_ssize_t, index=Py_ssize_t)
    cpdef replace(self, Py_ssize_t place, bytes element)
    cpdef list slice(self, Py_ssize_t start, Py_ssize_t stop)
    cpdef collect(self, ScoredList into, Py_ssize_t start, Py_ssize_t stop)
    cpdef write_range(self, ReplyBuilder out, Py_ssize_t first, Py_ssize_t count, bint reverse)

    @cython.locals(found=list, position=Py_ssize_t, size=Py_ssize_t, index=Py_ssize_t)
    cpdef list indexes(
        self, bytes element, bint reverse, Py_ssize_t skipped, Py_ssize_t limit, Py_ssize_t compared
    )
    @cython.locals(size=Py_ssize_t, limit=Py_ssize_t, found=list)
    cpdef Py_ssize_t remove(self, bytes element, long long count) except -1
    @cython.locals(position=Py_ssize_t)
    cpdef bint insert(self, bytes pivot, bytes element, bint before) except -1

    cpdef write_rdb(self, Writer writer)
    @cython.locals(node=List)
    cdef _append_listpack(self, bytes data)


@cython.locals(result=List)
cdef List _read(Source source)
cdef _read_node(List into, Source source)
