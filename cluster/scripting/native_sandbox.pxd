from starling.cluster.scripting.bridge cimport State

cdef void register_sandbox(State lua) noexcept
