cimport cython

from starling.cluster.scripting.scripts cimport CachedScript, Scripts


@cython.final
cdef class RunningScript:
    cdef public bytes name
    cdef public list argv
    cdef public long long began_ns, time_calls
    cdef public bint is_function, is_read_only, is_oom, may_cross_slots, has_written, is_busy
    cdef public int slot
    cdef public object killed

    cpdef reset(self, bytes name, list argv, bint is_function)


@cython.final
cdef class Scripting:
    cdef public object calls, run_lua, libraries
    cdef public Scripts scripts
    cdef readonly dict lua_functions
    cdef object _options, _runtime
    cdef public RunningScript running
    cdef public bint is_suspended, allows_noscript

    @cython.locals(script=CachedScript)
    cpdef bint is_brief(self, str command, list argv) except -1
