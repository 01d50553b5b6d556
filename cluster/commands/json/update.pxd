cimport cython

from starling.cluster.commands.json.access cimport check_size, depth_max, is_limited, lookup
from starling.cluster.server.context cimport Context
from starling.cluster.store.json.branch cimport size_of, text_of
from starling.cluster.store.json.document cimport Document, Match, new_match
from starling.cluster.store.json.nodes cimport kind_of, with_child, without
from starling.cluster.store.json.path cimport Path, parse_path
from starling.cluster.store.json.selection cimport select


@cython.final
@cython.no_gc
cdef class Update:
    cdef Context ctx
    cdef bytes key
    cdef Document document
    cdef Path path
    cdef list matches, targets, changed, argv
    cdef str kind
    cdef bint is_stale, is_portable

    @cython.locals(match=Match)
    cdef require(self, str kind, bytes complaint)
    @cython.locals(match=Match)
    cdef check_growth(self, long long size, int depth)
    cdef bint reaches(self, Match match) except -1
    cdef replace(self, Match match, object node)
    cdef add(self, Match parent, bytes name, bytes value)
    cdef remove(self, Match match)
    cdef _record(self, Match match)
    cdef finish(self, bytes event)
    cdef list effects(self)
    cdef object reply(self, list results)
    cdef list by_match(self, list results)


cpdef Update begin_update(Context ctx, bytes key, bytes path)
@cython.locals(update=Update)
cpdef Update new_update(Context ctx, bytes key, Document document, bytes path)
