from starling.cluster.server.context cimport Context
from starling.protocol.value_types cimport DeclaredValue

cpdef create_key(Context ctx, bytes key, DeclaredValue value)
cpdef check_type(Context ctx, DeclaredValue value)
