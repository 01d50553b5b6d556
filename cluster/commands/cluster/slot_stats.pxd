cimport cython

from starling.cluster.server.context cimport Context
from starling.protocol.resp.builder cimport ReplyBuilder


@cython.locals(out=ReplyBuilder)
cdef object _reply(Context ctx, list slots, dict metrics)
