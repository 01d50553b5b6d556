cdef extern from "Python.h" nogil:
    ctypedef struct PyMemAllocatorEx:
        void* ctx
        void* (*malloc)(void*, size_t) noexcept nogil
        void* (*calloc)(void*, size_t, size_t) noexcept nogil
        void* (*realloc)(void*, void*, size_t) noexcept nogil
        void (*free)(void*, void*) noexcept nogil

    void PyMem_GetAllocator(int domain, PyMemAllocatorEx* allocator)
    void PyMem_SetAllocator(int domain, PyMemAllocatorEx* allocator)
