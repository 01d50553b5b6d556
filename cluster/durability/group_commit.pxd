cimport cython

cdef long long STORE_NS_MAX
cdef double SAVED_FSYNCS, FIRST_SCORE, SCORE_MAX
cdef Py_ssize_t STEADY_BATCHES_MIN, STEADY_BATCHES_MAX


@cython.final
cdef class GroupCommit:
    cdef readonly bint is_delaying
    cdef readonly long long deadline_ns
    cdef bint _is_on
    cdef double _score
    cdef long long _store_ns, _began_ns, _idle_ns
    cdef Py_ssize_t _most_clients, _earlier_clients, _fewest_clients, _steady_batches, _needed_batches

    @cython.locals(expects_more=cython.bint)
    cpdef bint may_begin(self, long long now_ns, Py_ssize_t clients, bint is_disk_busy, bint is_answered) except -1
    cdef _begin(self, long long now_ns, Py_ssize_t clients)
    @cython.locals(joined_share=cython.double)
    cdef _score_delay(self, long long delay_ns, Py_ssize_t clients)
    @cython.locals(is_steady=cython.bint)
    cdef _count_steady_batch(self)
    cpdef stored(self, long long now_ns)
    cpdef end_delay(self)
