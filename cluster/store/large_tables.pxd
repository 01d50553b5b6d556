cimport cython

from starling.cluster.store.values.field_table cimport FieldTable
from starling.cluster.store.values.member_table cimport MemberTable
from starling.cluster.store.values.ranking cimport Ranking
from starling.protocol.nan cimport is_nan
from starling.protocol.rdb.source cimport Source


@cython.locals(is_set=bint, is_sorted_set=bint, is_hash=bint, is_valkey=bint, start=Py_ssize_t)
cpdef add_arrived(Source source, MemberTable table, int kind, unsigned long long left, object earliest_ms)
@cython.locals(score=double)
cdef _add_scored(Source source, Ranking table)
cdef Py_ssize_t _add_field(Source source, FieldTable table) except -1
cdef _add_expiring_field(Source source, FieldTable table, object earliest_ms)
cdef _add_valkey_field(Source source, FieldTable table)
cdef _expire(FieldTable table, Py_ssize_t index, object at_ms)
