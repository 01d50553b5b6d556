cimport cython

from starling.cluster.engine.command_table cimport CommandEntry
from starling.cluster.node.standalone.routing.request cimport Request, first_error
from starling.protocol.keyslot cimport key_slot
from starling.protocol.resp.reply_scanner cimport interleave_arrays


cpdef bint is_splittable(CommandEntry entry, list argv) except -1
cpdef bint sets_values(CommandEntry entry) except -1
@cython.locals(index=Py_ssize_t, end=Py_ssize_t, command=list, slot=object)
cpdef dict split(list argv, Py_ssize_t key_step, Py_ssize_t last_key)
@cython.locals(number_of=dict, number=object, index=Py_ssize_t, end=Py_ssize_t, command=list)
cpdef list merge(CommandEntry entry, list argv, list commands, list replies)
@cython.locals(count=Py_ssize_t, index=Py_ssize_t, part=Request)
cpdef Py_ssize_t split_returned(list parts) except -1
cdef list _by_slot(list argv, Py_ssize_t key_step, Py_ssize_t last_key, bint writes)
@cython.locals(parts=dict, index=Py_ssize_t, part=Request)
cdef list _by_shard(list argv, list owner_ids)
@cython.locals(part=Request)
cdef list _merge_parts(CommandEntry entry, list argv, list parts)
