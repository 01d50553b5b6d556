from libc.stdint cimport uint32_t

cpdef tuple early_hashes(bytes item)
cpdef uint32_t murmur2(bytes data, uint32_t seed) noexcept
