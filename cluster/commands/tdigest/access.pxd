cimport cython

from starling.cluster.server.context cimport Context
from starling.cluster.store.tdigest.sketch cimport Sketch
from starling.cluster.store.tdigest.value_type cimport TDigest


@cython.locals(value=TDigest)
cpdef Sketch existing(Context ctx, bytes key, bint writes=*)
