cimport cython

from starling.cluster.commands.timeseries.replies cimport add_labels, add_rows, add_sample
from starling.cluster.commands.timeseries.selecting.request cimport Request
from starling.cluster.search.budget cimport Budget
from starling.cluster.store.timeseries.buckets cimport reduce_rows
from starling.protocol.resp.builder cimport ReplyBuilder

cdef Py_ssize_t _SORTED_AT_ONCE, _ROW_BYTES, _REPLY_BYTES_PER_BYTE, _BYTES_PER_WORK


@cython.final
cdef class Writer:
    cdef Request _request
    cdef dict _found
    cdef ReplyBuilder _out
    cdef Budget _budget
    cdef list _keys
    cdef Py_ssize_t _at

    @cython.locals(keys=list)
    cpdef bint try_at_once(self) except -1
    cdef _begin(self, Py_ssize_t count)
    @cython.locals(key=bytes, series=tuple, size_bytes=Py_ssize_t)
    cdef bint _add_some(self, list keys) except -1
    cdef bint _is_step_over(self, Py_ssize_t size_bytes) except -1
    @cython.locals(out=ReplyBuilder, size_bytes=Py_ssize_t)
    cdef Py_ssize_t _add_series(self, bytes key, tuple labels, object rows) except -1
    @cython.locals(size_bytes=Py_ssize_t)
    cdef Py_ssize_t _add_head(self, bytes name, tuple labels, int lists) except -1
    cdef _add_list(self, bytes name, list items)
    @cython.locals(request=Request, out=ReplyBuilder)
    cdef Py_ssize_t _add_group(self, tuple label, list sources, object rows) except -1
