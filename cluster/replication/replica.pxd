cimport cython

from starling.protocol.psync cimport CommandStream


@cython.final
cdef class PrimaryLink:
    cdef CommandStream _stream
    cdef list _batch, _raw
    cdef Py_ssize_t _batch_bytes, _raw_bytes
    cdef tuple _transaction
    cdef dict __dict__

    @cython.locals(name=bytes)
    cdef _on_command(self, list argv, bytes raw)
    cdef _in_transaction(self, bytes name, list argv, bytes raw)
