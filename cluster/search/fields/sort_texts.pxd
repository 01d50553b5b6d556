cimport cython

from starling.cluster.store.json.branch cimport text_of
from starling.cluster.store.json.nodes cimport child, kind_of
from starling.cluster.store.json.scalars cimport unquoted
from starling.cluster.store.json.scanning cimport sliced

cdef int _PAGE_IDS, _LONG, _ABSENT


@cython.locals(size=int, start=Py_ssize_t)
cdef object _value(list pages, object starts, bytearray sizes, Py_ssize_t id_, object load)
