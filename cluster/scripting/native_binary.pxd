from starling.cluster.scripting.bridge cimport State

cdef void register_binary(State lua) noexcept
