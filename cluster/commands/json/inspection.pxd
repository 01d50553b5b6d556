from starling.cluster.commands.json.access cimport lookup, parse_operand
from starling.cluster.commands.json.reads cimport first_match, matches_of
from starling.cluster.commands.json.replies cimport check_reply_size
from starling.cluster.commands.tokens cimport int64
from starling.cluster.server.context cimport Context
from starling.cluster.store.json.branch cimport fitted, size_of, text_of
from starling.cluster.store.json.document cimport Document, Match
from starling.cluster.store.json.nodes cimport are_equal, children, kind_of, length, names_of, type_of
from starling.cluster.store.json.path cimport is_legacy, parse_path
from starling.cluster.store.json.scalars cimport unquoted


cdef list _matches(Document document, bytes path)
cdef object _first_or_none(Document document, bytes path)
cdef object _typed(object node, str kind)
cdef object _types(Document document, bytes path)
cdef Py_ssize_t _length(object node) except -1
cdef list _lengths(Document document, bytes path, str kind)
cdef list _names(object node)
cdef object _position(object node, object wanted, long long start, long long stop)
