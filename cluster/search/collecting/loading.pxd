from starling.cluster.store.json.nodes cimport kind_of
from starling.cluster.store.json.scalars cimport unquoted
from starling.protocol.doubles cimport parse_decimal


cpdef bytes number_text(double number)
cpdef object number_in(object text)
cdef object _plain(bytes text, object null)
