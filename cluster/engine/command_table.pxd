cimport cython

from starling.cluster.spec.command cimport CommandStats
from starling.protocol.keyslot cimport key_slot

cdef int _NO_KEYS, _SEVERAL_SLOTS


@cython.final
cdef class CommandEntry:
    cdef public CommandStats stats
    cdef public object spec, handler, key_finder
    cdef public str name
    cdef public frozenset flags
    cdef public dict subcommands, hot_subcommands
    cdef public int argc_min, first_arg_index, targets, first_key, last_key, key_step
    cdef public int count_index, counted_offset, counted_step, shows
    cdef public bint has_fixed_arity, is_keyed, writes, may_replicate, allowed_in_scripts, runs_scripts, implies_asking, only_reads
    cdef public bint is_atomic, is_denyoom, is_container, is_queued, may_cross_slots, spans_slots, is_search
    cdef public bint may_be_refused, may_be_refused_in_multi, is_readonly

    cpdef bint can_run(self, Py_ssize_t argc) except -1
    cpdef bint is_fanned_out(self, object session) except -1
    @cython.locals(last=Py_ssize_t)
    cpdef list keys(self, list argv)
    @cython.locals(index=cython.int, step=cython.int, last=cython.int, slot=cython.int)
    cpdef int slot(self, list argv) except -3
    @cython.locals(index=Py_ssize_t, count=cython.int, common=cython.int)
    cdef int _movable_slot(self, list argv) except -3
    cdef bint _has_no_keys(self, list argv) except -1


cdef class CommandTable:
    cdef public dict specs
    cdef dict _entries, _hot, _containers
    cdef object _last_name
    cdef bytes _recent_name, _recent_child
    cdef CommandEntry _last, _recent
    cdef CommandTable _unrenamed
    cdef object _statistics, _adapt_library_command

    cpdef CommandEntry find(self, object argv)
    @cython.locals(entry=CommandEntry)
    cdef CommandEntry _find(self, object argv)
    @cython.locals(entry=CommandEntry)
    cpdef CommandEntry find_propagated(self, object argv)
    @cython.locals(container=CommandEntry, entry=CommandEntry, name=bytes, child=bytes)
    cdef CommandEntry _hot_subcommand(self, list argv)
    @cython.locals(entry=CommandEntry)
    cpdef CommandEntry hot(self, list argv)


@cython.locals(common=cython.int)
cpdef int common_slot(list keys) except -3
cpdef int merge_slots(int common, int slot) except -3
@cython.locals(count=cython.int, digit=cython.uchar)
cdef int _small_count(bytes text) except -1
