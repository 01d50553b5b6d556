cimport cython

from starling.cluster.commands.timeseries.access cimport find
from starling.cluster.commands.timeseries.queries cimport parse_query
from starling.cluster.commands.timeseries.selecting.filters cimport parse_filters
from starling.cluster.commands.tokens cimport is_option
from starling.cluster.server.context cimport Context
from starling.cluster.store.timeseries.reader cimport Query


@cython.final
cdef class Request:
    cdef public list filters
    cdef public bint reads_samples, latest, with_labels
    cdef public Query query
    cdef public tuple selected
    cdef public bytes group_label, reducer

    @cython.locals(found=list, name=bytes, at=Py_ssize_t)
    cpdef tuple shown(self, tuple labels)


@cython.locals(at=Py_ssize_t)
cpdef Py_ssize_t position_of(tuple labels, bytes name) except -2
@cython.locals(at=Py_ssize_t)
cdef Py_ssize_t _position_in_any_case(tuple labels, bytes name) except -2
@cython.locals(request=Request)
cpdef Request parse_keys(tuple args)
@cython.locals(request=Request, end=Py_ssize_t)
cpdef Request parse_last(Context ctx, tuple args)
@cython.locals(request=Request, query=Query, start=Py_ssize_t, end=Py_ssize_t)
cpdef Request parse_ranges(Context ctx, tuple args, bint reverse)
@cython.locals(start=Py_ssize_t, end=Py_ssize_t)
cdef _parse_shown(Request request, tuple args)
cdef bint _ends_selected(tuple args, Py_ssize_t at) except -1
