cdef class ReplicatedSlots:
    cdef readonly str import_stage
    cdef dict __dict__
