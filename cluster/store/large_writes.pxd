cimport cython

from starling.cluster.store.values.field_table cimport FieldTable
from starling.cluster.store.values.member_table cimport MemberTable
from starling.cluster.store.values.packed cimport Packed
from starling.cluster.store.values.ranking cimport Ranking
from starling.cluster.store.values.scored_list cimport ScoredList
from starling.protocol.rdb.writer cimport Writer

cdef Py_ssize_t LARGE_BYTES


@cython.locals(collection=Packed)
cpdef bint is_large(object value) except -1
cdef Py_ssize_t _write_members(Writer writer, MemberTable table, Py_ssize_t index, Py_ssize_t full) except -1
@cython.locals(batch=ScoredList, at=Py_ssize_t)
cdef Py_ssize_t _write_scores(Writer writer, Ranking table, Py_ssize_t index, Py_ssize_t full, Py_ssize_t step) except -1
@cython.locals(at_ms=cython.longlong)
cdef Py_ssize_t _write_fields(
    Writer writer, FieldTable table, Py_ssize_t index, Py_ssize_t full, long long earliest_ms, bint is_valkey
) except -1
