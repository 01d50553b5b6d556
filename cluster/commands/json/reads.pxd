from starling.cluster.commands.json.access cimport check_size, lookup
from starling.cluster.commands.json.replies cimport add_value, array_text, check_reply_size, indented
from starling.cluster.commands.tokens cimport is_option
from starling.cluster.server.context cimport Context
from starling.cluster.store.json.branch cimport text_of
from starling.cluster.store.json.document cimport Document, Match
from starling.cluster.store.json.path cimport is_legacy, is_root, parse_path
from starling.cluster.store.json.scalars cimport quoted
from starling.cluster.store.json.selection cimport select


cpdef list matches_of(Document document, bytes path)
cpdef Match first_match(Document document, bytes path)
cdef bytes _text_at(Document document, bytes path, bint only_first)
cdef object _get(Context ctx, bytes key, tuple args)
cdef bytes _text_by_path(Document document, list paths)
cdef object _expanded(Context ctx, Document document, list paths, bytes form)
cdef list _mget(Context ctx, tuple keys, bytes path)
cdef object _resp(Context ctx, bytes key, bytes path)
