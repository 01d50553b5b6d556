cimport cython

from starling.cluster.commands.json.access cimport check_size
from starling.cluster.server.context cimport Context
from starling.cluster.store.json.branch cimport size_of, text_of, write_node
from starling.cluster.store.json.document cimport Match
from starling.cluster.store.json.nodes cimport children, is_container, kind_of, names_of
from starling.cluster.store.json.output cimport Output
from starling.cluster.store.json.scalars cimport number_of, unquoted
from starling.cluster.store.json.scanning cimport byte_at, string_end
from starling.protocol.resp.builder cimport ReplyBuilder


@cython.locals(match=Match)
cpdef long long check_reply_size(list matches, long long size) except -1
@cython.locals(match=Match)
cpdef bytes array_text(list matches)
cpdef bytes indented(bytes text, bytes indent, bytes newline, bytes space)
@cython.locals(position=Py_ssize_t)
cpdef add_value(ReplyBuilder out, object node, bytes form)
cdef object _scalar(bytes text, str kind, bytes form)
