cimport cython

ctypedef void* State
ctypedef int (*Function)(State lua) noexcept
ctypedef void* (*Allocator)(void* context, void* block, size_t old_size, size_t size) noexcept

cdef enum:
    NIL = 0  # the type codes of lua_type()
    BOOLEAN = 1
    NUMBER = 3
    STRING = 4
    TABLE = 5
    FUNCTION = 6
    USERDATA = 7
    ALL_RESULTS = -1
    REGISTRY = -10000
    GLOBALS = -10002
    UPVALUE = -10003  # the pseudo-index of a C closure's first upvalue


cdef struct Api:  # Lua 5.1's C API, without the prefix lua_
    int (*gettop)(State) noexcept
    void (*settop)(State, int) noexcept
    int (*type)(State, int) noexcept
    int (*rawequal)(State, int, int) noexcept
    int (*toboolean)(State, int) noexcept
    double (*tonumber)(State, int) noexcept
    void* (*touserdata)(State, int) noexcept
    int (*isnumber)(State, int) noexcept
    Function (*tocfunction)(State, int) noexcept
    const char* (*getupvalue)(State, int, int) noexcept
    void (*insert)(State, int) noexcept
    void (*pushnil)(State) noexcept
    void (*pushboolean)(State, int) noexcept
    void (*pushnumber)(State, double) noexcept
    void (*pushlightuserdata)(State, void*) noexcept
    void (*pushvalue)(State, int) noexcept
    void (*replace)(State, int) noexcept
    void (*rawget)(State, int) noexcept
    void (*rawgeti)(State, int, int) noexcept
    int (*getmetatable)(State, int) noexcept
    int (*setmetatable)(State, int) noexcept
    int (*next)(State, int) noexcept
    int (*pcall)(State, int, int, int) noexcept
    const char* (*setupvalue)(State, int, int) noexcept
    Allocator (*getallocf)(State, void**) noexcept
    void (*setallocf)(State, Allocator, void*) noexcept
    # These allocate, so they can raise a Lua error. That is a longjmp, which skips Cython's cleanup: their
    # callers must own no Python object and no memory.
    int (*checkstack)(State, int) noexcept
    const char* (*tolstring)(State, int, size_t*) noexcept  # allocates only for a number
    size_t (*objlen)(State, int) noexcept  # likewise
    void (*where)(State, int) noexcept
    void (*pushlstring)(State, const char*, size_t) noexcept
    void (*pushcclosure)(State, Function, int) noexcept
    void* (*newuserdata)(State, size_t) noexcept
    void (*createtable)(State, int, int) noexcept
    void (*getfield)(State, int, const char*) noexcept
    void (*setfield)(State, int, const char*) noexcept
    void (*rawset)(State, int) noexcept
    void (*rawseti)(State, int, int) noexcept
    void (*call)(State, int, int) noexcept
    int (*ref)(State, int) noexcept

cdef Api api

cdef object expose(object runtime, Function function, void* upvalue)
cdef list arguments(State lua)

cdef enum:
    CACHED_SIZE_MAX = 320


cdef struct BlockCache:  # freed blocks of Lua's allocator, in a linked list for each size
    Allocator allocate
    void* context
    size_t total_bytes
    void* first[CACHED_SIZE_MAX + 1]
    int count[CACHED_SIZE_MAX + 1]


@cython.final
cdef class Bridge:
    cdef readonly object function
    cdef public bint has_run
    cdef object _runtime, _calls, _call, _keep_references, _take_outcome, _to_reply, _reply
    cdef State _lua
    cdef BlockCache _blocks
    cdef int[10] _refs
    cdef int _protocol
    cdef Py_ssize_t _budget

    cpdef object run(self, double number, bytes name, list argv, Py_ssize_t key_count, bint is_function)
    cdef object _result(self, int depth)
    cdef object _table_result(self, int depth)
    cdef int _execute(self, State lua) noexcept
    cdef bint _convert(self) noexcept
