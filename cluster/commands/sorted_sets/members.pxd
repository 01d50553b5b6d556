cimport cython

from starling.cluster.commands.arguments cimport ScanOptions, float64, scan_cursor, scan_options
from starling.cluster.commands.collections cimport random_count, report_removed
from starling.cluster.commands.conditions cimport condition_bit
from starling.cluster.commands.tokens cimport is_option
from starling.cluster.server.context cimport Context
from starling.cluster.server.scan_cursors cimport ScanCursors, awaits_other_node
from starling.cluster.store.values.sampling cimport random_index, random_indexes
from starling.cluster.store.values.scored_list cimport ScoredList
from starling.cluster.store.values.sorted_set cimport SortedSet
from starling.protocol.doubles cimport format_17_digits, format_double
from starling.protocol.keyslot cimport key_slot
from starling.protocol.nan cimport is_nan
from starling.protocol.resp.builder cimport ReplyBuilder

cdef int _NX, _XX, _GT, _LT, _CH, _INCR


@cython.locals(first=Py_ssize_t, flags=int, flag=int, pos=Py_ssize_t, found=SortedSet, value=SortedSet,
               added=Py_ssize_t, updated=Py_ssize_t, score=double, old=double, member=bytes)
cpdef object add_members(Context ctx, bytes key, tuple args)
@cython.locals(found=SortedSet, value=SortedSet, old=double)
cdef object _increment(Context ctx, bytes key, double score, bytes member, int flags)
cdef int _flag(bytes arg) except -1
cdef _check_flags(int flags, Py_ssize_t arg_count)
cdef bint _allows(int flags, double old, double score) noexcept
@cython.locals(value=SortedSet, count=Py_ssize_t)
cdef object _remove(Context ctx, bytes key, tuple members)
cdef object _count(Context ctx, bytes key)
@cython.locals(value=SortedSet)
cdef object _score(Context ctx, bytes key, bytes member)
@cython.locals(value=SortedSet)
cdef object _scores(Context ctx, bytes key, tuple members)
@cython.locals(value=SortedSet, rank=Py_ssize_t)
cdef object _rank(Context ctx, bytes key, bytes member, tuple options, bint reverse)
@cython.locals(with_scores=bint, value=SortedSet, out=ReplyBuilder, ranks=list, rank=Py_ssize_t)
cdef object _random_members(Context ctx, bytes key, tuple options)
@cython.locals(value=SortedSet, scan_args=ScanOptions, with_scores=bint, is_listpack=bint, step=ScoredList,
               out=ReplyBuilder, mark=Py_ssize_t, count=Py_ssize_t, index=Py_ssize_t, score=double,
               cursors=ScanCursors, slot=cython.int, position=cython.longlong, start=Py_ssize_t)
cdef object _scan(Context ctx, bytes key, bytes cursor_text, tuple options)
