cimport cython

from starling.cluster.commands.json.access cimport is_limited, lookup, parse_value
from starling.cluster.commands.json.update cimport Update, new_update
from starling.cluster.commands.tokens cimport is_option
from starling.cluster.server.context cimport Context
from starling.cluster.store.json.branch cimport size_of
from starling.cluster.store.json.document cimport Document
from starling.cluster.store.json.nodes cimport child, kind_of, merged
from starling.cluster.store.json.parser cimport Parsed
from starling.cluster.store.json.path cimport is_root
from starling.cluster.store.json.selection cimport select


@cython.locals(condition=bytes)
cdef bytes _condition(Context ctx, tuple options, bint merges)
cdef object _set(Context ctx, bytes key, bytes path, bytes text, tuple options, bint merges)
cdef bytes _choose_targets(Update update, bytes condition)
cdef long long _check_growth(Update update, bytes name, Parsed value, long long size, bint merges) except -1
cdef _store(Update update, bytes name, bytes value, bint merges)
@cython.locals(update=Update)
cdef object _mset(Context ctx, tuple args)
