cimport cython

from starling.cluster.store.key_entry cimport KeyEntry, expiry_of, value_in
from starling.protocol.resp.primitives cimport add_command


@cython.final
cdef class _Strings:
    cdef list argv
    cdef Py_ssize_t room, _key_bytes

    cdef bint add(self, bytes key, KeyEntry entry) except -1
