cimport cython

from starling.cluster.search.collecting.pages cimport check_size, rank_of, reply_end, reply_start
from starling.cluster.search.planner cimport Found
from starling.cluster.store.values.hash cimport Hash
from starling.protocol.resp.builder cimport new_builder
from starling.protocol.resp.writer cimport encode

cdef object _ID, _CONTENT, _VALUES, _LOAD_BYTES


@cython.final
cdef class _Page:
    cdef readonly object _snapshot, _request, ids, scores, found, order, parts, highlighter


cdef object _requested_order(snapshot, request, Found found)
cdef dict _parts(snapshot, request, Found found, order, scores, int protocol, bint is_encoded)
cdef object _content_reader(snapshot, request, Found found, int protocol, bint is_encoded)
cdef object _encoded_hash(Hash value, int protocol)
cdef object _taken(list flat, object name)
cdef list _result(object id_, dict parts, int protocol)
cdef bytes _encoded(list items, int protocol)
