cimport cython

from starling.cluster.store.timeseries cimport words
from starling.cluster.store.timeseries.words cimport Integers, Words, word_t

ctypedef const unsigned char* _Bytes
cdef bytes _WIDTHS


@cython.locals(
    count=Py_ssize_t, times=Integers, bits=Words, stream=Words, widths=_Bytes, end=Py_ssize_t, interval=cython.longlong,
    leading=int, trailing=int, at=Py_ssize_t, change=cython.longlong, kind=int, needed=int, changed=word_t, before=int,
    after=int, fits=bint, last=Py_ssize_t,
)
cpdef list encode(bytearray rows)
@cython.locals(
    time=cython.longlong, value=word_t, rows=bytearray, stream=Words, times=Integers, bits=Words, widths=_Bytes,
    position=Py_ssize_t, interval=cython.longlong, width=int, trailing=int, at=Py_ssize_t, kind=int,
    change=cython.longlong, header=int,
)
cdef bytearray _decode_step(bytes padded, Py_ssize_t limit, Py_ssize_t count, list state)
@cython.locals(times=Integers, at=Py_ssize_t)
cpdef bint ascends(bytearray rows) except -1
