cimport cython

from starling.cluster.search.collecting.pages cimport check_size, rank_of, reply_end, reply_start
from starling.cluster.search.collecting.request cimport SearchRequest
from starling.cluster.search.indexing.snapshot cimport Snapshot
from starling.cluster.search.planner cimport Found
from starling.cluster.store.values.hash cimport Hash
from starling.protocol.resp.builder cimport new_builder
from starling.protocol.resp.writer cimport encode

cdef object _ID, _CONTENT, _VALUES, _LOAD_BYTES


@cython.final
cdef class _Page:
    cdef Snapshot _snapshot
    cdef SearchRequest _request
    cdef readonly Found found
    cdef readonly list ids
    cdef readonly dict scores, parts
    cdef readonly object order, highlighter


cdef bint _is_scored(SearchRequest request) except -1
cdef object _requested_order(Snapshot snapshot, SearchRequest request, Found found)
cdef dict _parts(Snapshot snapshot, SearchRequest request, Found found, order, scores, int protocol, bint is_encoded)
cdef object _content_reader(Snapshot snapshot, SearchRequest request, Found found, int protocol, bint is_encoded)
cdef object _encoded_hash(Hash value, int protocol)
cdef object _taken(list flat, object name)
cdef list _result(object id_, dict parts, int protocol)
cdef bytes _encoded(list items, int protocol)
