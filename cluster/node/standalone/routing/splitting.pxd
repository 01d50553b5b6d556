cimport cython

from starling.cluster.engine.command_table cimport CommandEntry
from starling.cluster.node.standalone.routing.request cimport Request, first_error, to_array
from starling.protocol.keyslot cimport key_slot
from starling.protocol.resp.reply_scanner cimport join_arrays, split_array


cpdef bint is_splittable(CommandEntry entry, list argv) except -1
@cython.locals(index=Py_ssize_t, command=list, slot=object)
cpdef dict split(CommandEntry entry, list argv)
cpdef list merge(CommandEntry entry, list argv, list replies)
cdef list _parts(CommandEntry entry, list argv)
@cython.locals(part=Request)
cdef list _replies(list parts)
