cimport cython

from starling.cluster.commands.arguments cimport negatable
from starling.cluster.commands.overwrites cimport overwrite
from starling.cluster.server.context cimport Context


cpdef object report_removed(Context ctx, object key, bytes event, long long count, object value)
cpdef object store_result(Context ctx, object key, bytes event, object result, long long changes=*)
@cython.locals(count=cython.longlong)
cpdef long long random_count(object text, bint doubled=*) except? -1
