from cpython.object cimport PyObject
from libc.string cimport memcpy

from starling.cluster.scripting.bridge cimport UPVALUE, Function, State, api

cdef enum:
    DECLINED = -1  # A handler returns this or its number of results. It then must have had no effect.
    VALUE_COST = 16  # A value counts as this many bytes of work, besides its own.
    WORK_PER_HOOK = 1 << 18
    # The upvalues of an accelerated function.
    PATH = UPVALUE
    FALLBACK = UPVALUE - 1
    NATIVE = UPVALUE - 2
    NAME = UPVALUE - 3
    EXTRA = UPVALUE - 4  # The further arguments of accelerate() are at EXTRA, EXTRA - 1 and so on.

ctypedef int (*Handler)(Job* job) noexcept

cdef struct Shared:  # one for each Lua runtime
    size_t work  # the bytes processed since the hook last ran
    PyObject* calls  # borrowed from the Runtime

cdef struct Path:
    Handler handler
    int variant  # tells apart the functions that share a handler
    Function original  # Lua's own function of that name, if it has one
    Shared* shared

cdef struct Job:  # one call of a handler
    State lua
    Path* path
    int argc, depth_max, precision
    # The input of a decoder. It is followed by a NUL.
    const unsigned char* at
    const unsigned char* end
    # The output starts in `small`, and moves to a userdata in the stack slot after the arguments if it grows.
    char* out
    size_t size, capacity
    char[1024] small

cdef void open_native(State lua, PyObject* calls) noexcept
cdef void open_library(State lua, const char* name) noexcept
cdef void register(State lua, const char* name, Handler handler, int variant=*) noexcept
cdef bint begin_input(Job* job, int index) noexcept
cdef bint int_argument(Job* job, int index, int* value) noexcept
cdef bint optional_int(Job* job, int index, int* value) noexcept
cdef void run_hook(Job* job) noexcept
cdef void grow(Job* job, size_t size) noexcept


cdef inline void spend(Job* job, size_t size) noexcept:
    job.path.shared.work += VALUE_COST + size
    if job.path.shared.work > WORK_PER_HOOK:
        run_hook(job)


cdef inline void begin_output(Job* job) noexcept:
    job.out, job.size, job.capacity = job.small, 0, sizeof(job.small)
    api.pushnil(job.lua)


cdef inline char* reserve(Job* job, size_t size) noexcept:
    """Returns the end of the output, with space for `size` more bytes."""
    if job.capacity - job.size < size:
        grow(job, size)
    return job.out + job.size


cdef inline void put(Job* job, const void* data, size_t size) noexcept:
    memcpy(reserve(job, size), data, size)
    job.size += size


cdef inline void put_byte(Job* job, unsigned char byte) noexcept:
    put(job, &byte, 1)


cdef inline int push_output(Job* job) noexcept:
    api.pushlstring(job.lua, job.out, job.size)
    return 1
