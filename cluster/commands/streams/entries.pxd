cimport cython

from starling.cluster.commands.streams.arguments cimport first_id, last_id, stream_id
from starling.cluster.commands.streams.trimming cimport AddTrimOptions, parse_options, trim_stream
from starling.cluster.server.context cimport Context
from starling.cluster.store.values.stream cimport Stream, Trim
from starling.protocol.stream_id cimport Id, format_id, next_id

cdef Id ID_MAX


@cython.locals(options=AddTrimOptions, found=Stream, stream=Stream, id_=Id, items=tuple)
cdef object _add(Context ctx, bytes key, tuple args)
@cython.locals(id_=Id)
cdef Id _next_id(Context ctx, Id top_id, AddTrimOptions options) except? 0
@cython.locals(is_rewritten=cython.bint, argv=list, propagated=list)
cdef _added(Context ctx, bytes key, Stream stream, AddTrimOptions options, bytes id_, object message)
@cython.locals(options=AddTrimOptions, stream=Stream, trim=Trim, propagated=list)
cdef object _trim(Context ctx, bytes key)
