cimport cython

from starling.cluster.commands.arguments cimport integer
from starling.cluster.server.context cimport Context
from starling.cluster.store.table cimport KeyEntry, put_in, value_in
from starling.cluster.store.values.integers cimport integer_text


@cython.locals(entry=KeyEntry)
cdef object _add(Context ctx, object key, object amount)
cpdef object digits(KeyEntry entry)
