cimport cython

from starling.cluster.store.values.stream_groups cimport Group
from starling.protocol.rdb.stream_node cimport StreamNode
from starling.protocol.resp.builder cimport ReplyBuilder
from starling.protocol.stream_id cimport Id

cdef Id ID_MAX
cdef long long NODE_BYTES_MAX
cdef Py_ssize_t _NODES_COUNTED_MAX, _NODES_PER_SIGNAL_CHECK, _PENDING_BYTES, _SMALL_NODE_BYTES


@cython.final
cdef class Trim:
    cdef public bint by_length, exact
    cdef public long long length_max, limit
    cdef public Id id_min


@cython.final
cdef class Stream:
    cdef public list _nodes
    cdef Py_ssize_t _tree_nodes
    cdef public Id first_id, last_id, max_deleted_id
    cdef public long long length, wakeups
    cdef public object entries_added
    cdef public dict groups
    cdef public object producers

    cpdef add_range(self, ReplyBuilder out, Id low, Id high, Py_ssize_t limit, bint reverse)
    @cython.locals(node=StreamNode, first=Py_ssize_t, last=Py_ssize_t, step=Py_ssize_t, count=Py_ssize_t)
    cpdef Py_ssize_t add_entries(self, ReplyBuilder out, Id low, Id high, Py_ssize_t limit, bint reverse) except -1
    @cython.locals(node=StreamNode, index=Py_ssize_t, found=Id)
    cpdef Id id_after(self, Id id_) except? 0
    @cython.locals(node=StreamNode)
    cpdef bint has(self, Id id_) except -1
    @cython.locals(node=StreamNode)
    cpdef Id lowest_id(self) except? 0
    @cython.locals(id_=Id, deleted=Py_ssize_t, first_deleted=cython.bint)
    cpdef Py_ssize_t delete(self, object ids) except -1
    @cython.locals(group=Group)
    cpdef bint is_needed(self, Id id_) except -1
    cpdef object lag(self, Group group)
    @cython.locals(node=StreamNode)
    cpdef list node_ids(self)
    cpdef Py_ssize_t node_count(self) except -1
    cpdef Py_ssize_t tree_nodes(self) except -1
    cdef _remove_node(self, Py_ssize_t index)
    @cython.locals(first=cython.Py_ssize_t, last=cython.Py_ssize_t)
    cdef object _node_indexes(self, object low, object high, bint reverse)
    @cython.locals(node=StreamNode)
    cpdef object entry(self, Id id_)
    @cython.locals(node=StreamNode, index=Py_ssize_t)
    cpdef Id last_live_id(self) except? 0
    @cython.locals(node=StreamNode, more_bytes=cython.longlong, item=bytes)
    cpdef append(self, Id id_, tuple items, object limits)
    @cython.locals(
        node=StreamNode, deleted=cython.longlong, whole_nodes=cython.longlong, live_count=cython.longlong
    )
    cpdef trim(self, Trim trim)
    cdef bint _can_remove_node(self, StreamNode node, Trim trim, long long removed) except -1
    @cython.locals(deleted=cython.Py_ssize_t)
    cdef Py_ssize_t _trim_within(self, StreamNode node, Trim trim) except -1
    @cython.locals(node=StreamNode, low=cython.Py_ssize_t, high=cython.Py_ssize_t, middle=cython.Py_ssize_t)
    cdef Py_ssize_t _node_index(self, Id id_) except -1
    @cython.locals(node=StreamNode, index=cython.Py_ssize_t)
    cdef bint _delete_one(self, Id id_) except -1
    @cython.locals(node=StreamNode)
    cdef _find_first(self)
    cpdef object entries_up_to(self, Id id_)
    cpdef bint has_no_gaps_from(self, Id id_)
    @cython.locals(node=StreamNode, nodes=list)
    cpdef bint _read_rdb(self, object source, bint has_active_time) except -1
    cpdef advance(self, Group group, Id id_)


cdef object _wrapped(object count)
@cython.locals(bytes_max=cython.longlong, entries_max=cython.longlong)
cdef bint _is_full(StreamNode node, long long more_bytes, object limits) except -1


@cython.locals(group=Group, node=StreamNode, bound=Py_ssize_t)
cdef bint _exceeds(Stream stream, Py_ssize_t size) except -1
