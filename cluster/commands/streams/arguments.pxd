cimport cython

from starling.cluster.store.values.stream cimport Stream
from starling.cluster.store.values.stream_groups cimport Group
from starling.protocol.stream_id cimport Id, parse_id


@cython.final
cdef class GroupRef:
    cdef public bytes key, name
    cdef public Stream stream
    cdef public Group group


cpdef Id stream_id(bytes text, unsigned long long missing_seq=*) except? 0
cpdef Id loose_id(bytes text, unsigned long long missing_seq=*) except? 0
cpdef Id first_id(bytes text) except? 0
cpdef Id last_id(bytes text) except? 0
cpdef GroupRef group_of(Stream stream, bytes key, bytes name, str suffix=*)
cpdef bint equals_token(bytes text, bytes token) except -1
