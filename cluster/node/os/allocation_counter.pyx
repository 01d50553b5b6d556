"""The Cython version of the allocation counter. Like Redis's zmalloc, it wraps malloc() to keep a running
total.

Source: https://docs.python.org/3/c-api/memory.html#customize-memory-allocators
"""

from cpython.mem cimport PyMem_Calloc, PyMem_Free

cdef extern from * nogil:
    """
    #if __has_include(<malloc/malloc.h>)  /* macOS */
    #include <malloc/malloc.h>
    #define malloc_usable_size malloc_size
    #elif __has_include(<malloc_np.h>)  /* FreeBSD */
    #include <malloc_np.h>
    #else
    #include <malloc.h>
    #endif
    """
    Py_ssize_t malloc_usable_size(void* memory)

cdef extern from "Python.h" nogil:
    enum: PYMEM_DOMAIN_RAW
    void add "__sync_fetch_and_add" (Py_ssize_t* total, Py_ssize_t more)  # Threads allocate without the GIL.

cdef enum:
    HEADER_BYTES = 8
    PROBE_BYTES = 2 << 20  # the slab allocator leaves this many zeros to calloc()

cdef PyMemAllocatorEx inner
cdef Py_ssize_t total = 0
cdef bint is_begun = False


cdef inline Py_ssize_t size_of(void* memory) noexcept nogil:
    return 0 if memory == NULL else malloc_usable_size(memory) + HEADER_BYTES


cdef inline void* counted(void* memory, Py_ssize_t replaced_bytes) noexcept nogil:
    if memory != NULL:
        add(&total, size_of(memory) - replaced_bytes)
    return memory


cdef void* allocate(void* context, size_t size) noexcept nogil:
    return counted(inner.malloc(context, size), 0)


cdef void* allocate_zeros(void* context, size_t count, size_t size) noexcept nogil:
    return counted(inner.calloc(context, count, size), 0)


cdef void* resize(void* context, void* memory, size_t size) noexcept nogil:
    cdef Py_ssize_t before = size_of(memory)
    return counted(inner.realloc(context, memory, size), before)


cdef void release(void* context, void* memory) noexcept nogil:
    add(&total, -size_of(memory))
    inner.free(context, memory)


def start_counting():
    global is_begun
    cdef PyMemAllocatorEx outer = PyMemAllocatorEx(NULL, allocate, allocate_zeros, resize, release)
    if not is_begun:
        PyMem_GetAllocator(PYMEM_DOMAIN_RAW, &inner)
        if inner.ctx != NULL:  # A debug allocator is installed, whose pointers may not come from malloc().
            return False
        PyMem_SetAllocator(PYMEM_DOMAIN_RAW, &outer)
        is_begun = True
    # Check that allocations are counted: PYTHONMALLOC can route them around this hook.
    before = total
    cdef void* probe = PyMem_Calloc(PROBE_BYTES, 1)
    is_seen = total - before > PROBE_BYTES // 2
    PyMem_Free(probe)
    return is_seen


def counted_bytes():
    return total
