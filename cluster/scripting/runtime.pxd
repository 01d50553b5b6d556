cdef class Runtime:
    cdef object _calls, _bridge, _lua, _table, _load, _dump, _adopt, _run, _run_function, _load_library, _collect
    cdef object _results
    cdef public bint last_was_counted, has_garbage
    cdef int _cycles_due
