cimport cython

from starling.cluster.commands.json.access cimport lookup
from starling.cluster.commands.json.update cimport Update, begin_update, new_update
from starling.cluster.server.context cimport Context
from starling.cluster.store.json.branch cimport size_of, text_of
from starling.cluster.store.json.document cimport Match
from starling.cluster.store.json.nodes cimport is_container, kind_of
from starling.cluster.store.json.path cimport is_root
from starling.cluster.store.json.scalars cimport number_of, unquoted


@cython.locals(match=Match)
cdef Py_ssize_t _delete(Context ctx, bytes key, bytes path) except -1
@cython.locals(match=Match)
cdef list _outermost(Update update)
cdef bint _has_content(object node) except -1
cdef Py_ssize_t _clear(Update update) except -1
