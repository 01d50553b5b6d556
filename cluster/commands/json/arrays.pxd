from starling.cluster.commands.json.access cimport parse_value
from starling.cluster.commands.json.replies cimport add_value
from starling.cluster.commands.json.update cimport Update, begin_update
from starling.cluster.commands.tokens cimport int64, is_option
from starling.cluster.server.context cimport Context
from starling.cluster.store.json.branch cimport text_of
from starling.cluster.store.json.nodes cimport children, length, spliced
from starling.cluster.store.json.path cimport is_legacy
from starling.cluster.store.json.scanning cimport replaced


cdef object _insert(Context ctx, bytes key, bytes path, object index, tuple values)
cdef Py_ssize_t _clamped(long long index, Py_ssize_t count) noexcept
cdef object _pop(Update update, long long index, bytes form)
cdef object _trim(Update update, long long first, long long last)
