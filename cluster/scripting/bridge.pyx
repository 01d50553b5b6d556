# cython: boundscheck=False, wraparound=False
"""The Cython version of bridge.py. It uses Lua's C API directly, because each call through lupa costs as much
as a command. Errors and rare types are left to the conversions in values.py.

The API is resolved from lupa's own shared library, because another copy of Lua could not use the runtime's
state. Only run() starts code that can reach redis.call(), and it keeps the GIL.
"""

cimport cython
from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.object cimport PyObject
from libc.limits cimport INT_MAX, LLONG_MIN
from libc.string cimport memcpy, strlen

from starling.protocol.doubles cimport DOUBLE_BYTES_MAX, write_double
from starling.protocol.resp.fast_reader cimport argument
from starling.protocol.resp.primitives cimport digits

from lupa import lua51

from starling.cluster.scripting import values
from starling.protocol.resp import types

cdef extern from "<dlfcn.h>" nogil:
    enum:
        RTLD_NOW
        RTLD_NOLOAD
    void* dlopen(const char* path, int flags)
    void* dlsym(void* library, const char* name)

cdef extern from *:
    void __builtin_prefetch(const void* address)

cdef extern from "Python.h":
    # Versions that take borrowed pointers, so that Cython adds no reference that a longjmp would leak.
    PyObject* Py_True
    PyObject* Py_False
    PyObject* type_of "(PyObject*)Py_TYPE" (PyObject* value)
    PyObject* list_item "PyList_GET_ITEM" (PyObject* items, Py_ssize_t index)
    Py_ssize_t size_of "Py_SIZE" (PyObject* value)
    Py_ssize_t dict_size "PyDict_GET_SIZE" (PyObject* pairs)
    int dict_next "PyDict_Next" (PyObject* pairs, Py_ssize_t* position, PyObject** key, PyObject** value)
    const char* bytes_text "PyBytes_AS_STRING" (PyObject* value)
    const char* bytearray_text "PyByteArray_AS_STRING" (PyObject* value)
    double float_value "PyFloat_AS_DOUBLE" (PyObject* value)
    long long int_value "PyLong_AsLongLongAndOverflow" (PyObject* value, int* overflow)
    bint is_bytes "PyBytes_Check" (PyObject* value)
    bint is_bytearray "PyByteArray_Check" (PyObject* value)
    bint is_int "PyLong_Check" (PyObject* value)
    bint is_float "PyFloat_Check" (PyObject* value)
    bint is_list "PyList_Check" (PyObject* value)
    bint is_dict "PyDict_Check" (PyObject* value)

cdef enum:
    SLOTS = 4  # the Lua stack slots needed: a table, a key, a value and one spare
    REPLY_DEPTH_MAX = 200
    # values.Results converts a result that is deeper or larger, because it can yield to the event loop. This
    # depth also fits into the 20 stack slots that Lua always provides.
    RESULT_DEPTH_MAX = 10
    RESULT_ITEMS_MAX = 200_000
    BYTES_PER_ITEM = 64
    FAILED = UPVALUE - 1  # the second upvalue of call()
    COUNT_KB = 3  # the options of lua_gc()
    COUNT_REST = 4
    CACHED_BLOCKS_MAX = 4096  # of each size
    CACHED_BYTES_MAX = 1 << 20

cdef enum Ref:  # the values that Bridge keeps in Lua's registry
    OUTCOME, ERR, OK, DOUBLE, BIG_NUMBER, VERBATIM_STRING, MAP, SET, ENTER

cdef enum:  # the upvalues of enter(), which are the other values that attach() passes
    NUMBERED = UPVALUE
    SCRIPT_GLOBALS = UPVALUE - 1
    KEYS = UPVALUE - 2
    ARGV = UPVALUE - 3
    LOCATED = UPVALUE - 4
    SETTLED = UPVALUE - 5
    KILLED = UPVALUE - 6

cdef enum Outcome:  # what Bridge._execute() has left in `_reply`
    REPLY, REJECTION, COUNTED_ERROR

cdef struct Request:
    double number
    bint is_function
    PyObject* argv
    Py_ssize_t key_count

cdef object ErrorReply = types.ErrorReply, Status = types.Status, UNCONVERTED = object()
cdef double INT64_END = 9223372036854775808.0
cdef int (*collect)(State, int, int) noexcept
cdef void* library = dlopen(lua51.__file__.encode(), RTLD_NOW | RTLD_NOLOAD)


cdef int load(void* field, bytes name) except -1:
    cdef void* function = dlsym(library, name) if library != NULL else NULL
    if function == NULL:
        raise ImportError(f"{lua51.__file__} does not offer {name.decode()}")
    memcpy(field, &function, sizeof(function))
    return 0


load(&api.gettop, b"lua_gettop")
load(&api.settop, b"lua_settop")
load(&api.type, b"lua_type")
load(&api.rawequal, b"lua_rawequal")
load(&api.toboolean, b"lua_toboolean")
load(&api.tonumber, b"lua_tonumber")
load(&api.touserdata, b"lua_touserdata")
load(&api.pushnil, b"lua_pushnil")
load(&api.pushboolean, b"lua_pushboolean")
load(&api.pushnumber, b"lua_pushnumber")
load(&api.pushlightuserdata, b"lua_pushlightuserdata")
load(&api.pushvalue, b"lua_pushvalue")
load(&api.replace, b"lua_replace")
load(&api.rawget, b"lua_rawget")
load(&api.rawgeti, b"lua_rawgeti")
load(&api.getmetatable, b"lua_getmetatable")
load(&api.setmetatable, b"lua_setmetatable")
load(&api.next, b"lua_next")
load(&api.pcall, b"lua_pcall")
load(&api.setupvalue, b"lua_setupvalue")
load(&api.checkstack, b"lua_checkstack")
load(&api.tolstring, b"lua_tolstring")
load(&api.pushlstring, b"lua_pushlstring")
load(&api.pushcclosure, b"lua_pushcclosure")
load(&api.newuserdata, b"lua_newuserdata")
load(&api.createtable, b"lua_createtable")
load(&api.getfield, b"lua_getfield")
load(&api.setfield, b"lua_setfield")
load(&api.rawset, b"lua_rawset")
load(&api.rawseti, b"lua_rawseti")
load(&api.call, b"lua_call")
load(&api.getallocf, b"lua_getallocf")
load(&api.setallocf, b"lua_setallocf")
load(&api.isnumber, b"lua_isnumber")
load(&api.tocfunction, b"lua_tocfunction")
load(&api.getupvalue, b"lua_getupvalue")
load(&api.insert, b"lua_insert")
load(&api.objlen, b"lua_objlen")
load(&api.where, b"luaL_where")
load(&collect, b"lua_gc")
load(&api.ref, b"luaL_ref")

# lupa does not expose the lua_State pointer that the C API needs. But a coroutine is a lua_State, and
# tostring() shows its address. The coroutine's stack holds get(), whose upvalue we set to our C function.
cdef bytes BOOTSTRAP = b"""
local inside
local function get() return inside end
local thread = coroutine.create(get)
return get, thread, tostring(thread):match("0x(%x+)")
"""


cdef object expose(object runtime, Function function, void* upvalue):
    """Returns a Lua function for a C function. It needs the globals that sandbox.lua removes."""
    get, thread, address = runtime.execute(BOOTSTRAP)
    cdef State state = <State><size_t>int(address, 16)
    api.pushlightuserdata(state, upvalue)
    api.pushcclosure(state, function, 1)
    api.setupvalue(state, 1, 1)
    return get()


cdef void* allocate(void* context, void* block, size_t old_size, size_t size) noexcept:
    """Lua's allocator, with a cache of small blocks. The garbage collector frees them in bursts, which
    overflow malloc's own cache.
    """
    cdef BlockCache* cache = <BlockCache*>context
    if block == NULL:
        if size <= CACHED_SIZE_MAX and cache.first[size] != NULL:
            block = cache.first[size]
            cache.first[size] = (<void**>block)[0]
            __builtin_prefetch(cache.first[size])  # It was freed up to a collection cycle ago.
            cache.count[size] -= 1
            cache.total_bytes -= size
        if block != NULL or size == 0:
            return block
    elif (
        size == 0
        and sizeof(void*) <= old_size <= CACHED_SIZE_MAX
        and cache.count[old_size] < CACHED_BLOCKS_MAX
        and cache.total_bytes < CACHED_BYTES_MAX
    ):
        (<void**>block)[0] = cache.first[old_size]
        cache.first[old_size] = block
        cache.count[old_size] += 1
        cache.total_bytes += old_size
        return NULL
    return cache.allocate(cache.context, block, old_size, size)


@cython.no_gc_clear  # __dealloc__ needs the Lua state, which lives as long as `_runtime`.
cdef class Bridge:
    def __init__(self, lua, calls):
        self._runtime = lua
        self._calls = calls
        self._call = calls.call
        self.function = expose(lua, new_caller, <void*>self)
        self._keep_references = expose(lua, keep_references, <void*>self)

    def attach(self, entries, to_reply):
        fields = b"err", b"ok", b"double", b"big_number", b"verbatim_string", b"map", b"set"
        self._keep_references(entries[b"outcome"], *fields, *entries[b"for_run"]())
        self._take_outcome, self._to_reply = entries[b"take_outcome"], to_reply
        self._blocks.allocate = api.getallocf(self._lua, &self._blocks.context)
        api.setallocf(self._lua, allocate, &self._blocks)

    def heap_bytes(self):
        return (<size_t>collect(self._lua, COUNT_KB, 0) << 10) + collect(self._lua, COUNT_REST, 0)

    def __dealloc__(self):
        cdef size_t size
        cdef void* block
        if self._blocks.allocate != NULL:
            api.setallocf(self._lua, self._blocks.allocate, self._blocks.context)
            for size in range(CACHED_SIZE_MAX + 1):
                while self._blocks.first[size] != NULL:
                    block = allocate(&self._blocks, NULL, 0, size)
                    self._blocks.allocate(self._blocks.context, block, size, 0)

    cpdef object run(self, double number, bytes name, list argv, Py_ssize_t key_count, bint is_function):
        cdef State lua = self._lua
        if lua == NULL or not 0 <= key_count <= len(argv) - 3 or len(argv) > INT_MAX:
            raise ValueError("cannot run this request")
        for arg in argv:
            if not isinstance(arg, bytes):
                raise TypeError("expected bytes")
        cdef Request request = Request(number, is_function, <PyObject*>argv, key_count)
        cdef int top = api.gettop(lua)
        self.has_run, self._budget = True, RESULT_ITEMS_MAX
        try:
            api.rawgeti(lua, REGISTRY, self._refs[<int>ENTER])
            api.pushlightuserdata(lua, &request)
            if api.pcall(lua, 1, 2, 0):
                raise MemoryError("Lua is out of memory")
            if api.toboolean(lua, -2):
                reply = self._result(0)
                if reply is not UNCONVERTED:
                    return reply
            api.settop(lua, top + 2)
            api.rawgeti(lua, REGISTRY, self._refs[<int>OUTCOME])
            api.pushvalue(lua, -3)
            api.rawseti(lua, -2, 1)  # The table already has these two items, so nothing is allocated.
            api.pushvalue(lua, -2)
            api.rawseti(lua, -2, 2)
        finally:
            api.settop(lua, top)
        return self._to_reply(self._take_outcome(), name)

    cdef object _result(self, int depth):
        """Converts the value on top of Lua's stack to a reply, or returns UNCONVERTED."""
        cdef State lua = self._lua
        cdef int kind = api.type(lua, -1)
        cdef size_t size
        cdef const char* text
        cdef double number
        if kind == STRING:
            text = api.tolstring(lua, -1, &size)
            self._budget -= size // BYTES_PER_ITEM
            return PyBytes_FromStringAndSize(text, size)
        if kind == NUMBER:
            number = api.tonumber(lua, -1)
            return <long long>number if -INT64_END <= number < INT64_END else LLONG_MIN
        if kind == NIL:
            return None
        if kind == BOOLEAN:
            if self._calls.protocol == 3:
                return api.toboolean(lua, -1) != 0
            return 1 if api.toboolean(lua, -1) else None
        return self._table_result(depth) if kind == TABLE and depth < RESULT_DEPTH_MAX else UNCONVERTED

    cdef object _table_result(self, int depth):
        cdef State lua = self._lua
        cdef int field, kind, top = api.gettop(lua), index = 1
        cdef const char* text
        for field in range(ERR, SET + 1):
            api.rawgeti(lua, REGISTRY, self._refs[field])
            api.rawget(lua, top)
            kind = api.type(lua, -1)
            if kind == STRING and field == OK:
                text = api.tolstring(lua, -1, NULL)
                self._budget -= strlen(text) // BYTES_PER_ITEM
                return Status(<bytes>text)
            if kind != NIL:
                return UNCONVERTED
            api.settop(lua, top)
        cdef list items = []
        while True:
            api.rawgeti(lua, top, index)
            if api.type(lua, -1) == NIL:
                return items
            self._budget -= 1
            item = self._result(depth + 1) if self._budget > 0 else UNCONVERTED
            if item is UNCONVERTED:
                return item
            items.append(item)
            api.settop(lua, top)
            index += 1

    cdef int _execute(self, State lua) noexcept:
        """Runs the command whose arguments are on Lua's stack. Returns an Outcome."""
        try:
            argv = arguments(lua)
            if not argv:
                self._reply = values.WRONG_ARGUMENT if argv is None else values.NO_ARGUMENT
                return REJECTION
            reply = self._call(argv)
            self._protocol = 2 if type(reply) is bytes or type(reply) is int else self._calls.protocol
            self._reply = reply
            return COUNTED_ERROR if type(reply) is ErrorReply else REPLY
        except Exception:
            self._reply = self._calls.internal_error(b"redis.call")
            return REJECTION

    cdef bint _convert(self) noexcept:
        """Replaces `_reply` with the result of values.to_lua(). Returns False if it is an error instead."""
        try:
            self._reply = values.to_lua(self._reply, self._protocol)
            return True
        except Exception:
            self._reply = self._calls.internal_error(b"redis.call")
            return False


cdef list arguments(State lua):
    """Returns the arguments of redis.call() as bytes, or None if one has the wrong type."""
    cdef int index, kind, count = api.gettop(lua)
    cdef list argv = [None] * count
    cdef size_t size
    cdef const char* text
    cdef double number
    cdef char[20] written
    for index in range(1, count + 1):
        kind = api.type(lua, index)
        if kind == STRING:
            text = api.tolstring(lua, index, &size)
            argv[index - 1] = argument(index - 1, text, size)
        elif kind != NUMBER:
            return None
        else:
            number = api.tonumber(lua, index)
            if -2.0**62 <= number <= 2.0**62 and number == <long long>number:
                text = digits(written + sizeof(written), <long long>number)
                argv[index - 1] = PyBytes_FromStringAndSize(text, <const char*>written + sizeof(written) - text)
            else:
                argv[index - 1] = values.argument_text(number)
    return argv


# Lua calls the functions below, and may leave them by longjmp. They only borrow Python objects.


cdef int keep_references(State lua) noexcept:
    """Stores its first arguments and enter() in the registry, in the order of Ref."""
    cdef void* bridge = api.touserdata(lua, UPVALUE)
    cdef int index
    api.pushcclosure(lua, enter, api.gettop(lua) - ENTER)
    for index in range(ENTER, -1, -1):
        (<Bridge>bridge)._refs[index] = api.ref(lua, REGISTRY)
    (<Bridge>bridge)._lua = lua
    return 0


cdef int enter(State lua) noexcept:
    """Does for a Request what run() of sandbox.lua does."""
    cdef Request* request = <Request*>api.touserdata(lua, 1)
    cdef Py_ssize_t end = 3 + request.key_count
    cdef int handler_at = 2, result_at = 3
    api.pushvalue(lua, LOCATED)
    api.pushnumber(lua, request.number)
    api.rawget(lua, NUMBERED)
    if not request.is_function:
        api.pushvalue(lua, KEYS)
    push_strings(lua, request.argv, 3, request.key_count)
    if not request.is_function:
        api.rawset(lua, SCRIPT_GLOBALS)
        api.pushvalue(lua, ARGV)
    push_strings(lua, request.argv, end, size_of(request.argv) - end)
    if not request.is_function:
        api.rawset(lua, SCRIPT_GLOBALS)
    cdef bint is_good = not api.pcall(lua, 2 * request.is_function, 1, handler_at)
    api.rawgeti(lua, KILLED, 1)
    cdef bint is_settled = is_good and not api.toboolean(lua, -1)
    if not is_settled:
        api.pushvalue(lua, SETTLED)
    api.pushboolean(lua, is_good)
    api.pushvalue(lua, result_at)
    if not is_settled:
        api.call(lua, 2, 2)
    return 2


cdef void push_strings(State lua, PyObject* items, Py_ssize_t first, int count) noexcept:
    cdef int index
    api.createtable(lua, count, 0)
    for index in range(count):
        push_bytes(lua, list_item(items, first + index))
        api.rawseti(lua, -2, index + 1)


cdef inline void push_bytes(State lua, PyObject* text) noexcept:
    api.pushlstring(lua, bytes_text(text), size_of(text))


cdef int new_caller(State lua) noexcept:
    """Implements Bridge.function."""
    api.settop(lua, 1)
    api.pushvalue(lua, UPVALUE)
    api.insert(lua, 1)
    api.pushcclosure(lua, call, 2)
    return 1


cdef int call(State lua) noexcept:
    """Executes a command. The Bridge owns the reply while it is pushed."""
    cdef void* bridge = api.touserdata(lua, UPVALUE)
    cdef int outcome = (<Bridge>bridge)._execute(lua)
    api.settop(lua, 0)
    if outcome == REPLY and not (
        (<Bridge>bridge)._protocol == 2 and push_resp2(lua, <PyObject*>(<Bridge>bridge)._reply, 0)
    ):
        api.settop(lua, 0)
        if not (<Bridge>bridge)._convert():
            outcome = REJECTION
        elif not push_converted(lua, <PyObject*>(<Bridge>bridge)._reply, 0):
            api.settop(lua, 0)
            api.pushvalue(lua, FAILED)
            api.pushlstring(lua, b"ERR reached lua stack limit", 27)
    if outcome != REPLY:
        api.pushvalue(lua, FAILED)
        push_bytes(lua, <PyObject*>(<Bridge>bridge)._reply)
        if outcome == COUNTED_ERROR:
            api.pushboolean(lua, True)
    (<Bridge>bridge)._reply = None
    if api.gettop(lua) > 1:
        api.call(lua, api.gettop(lua) - 1, 1)
    return 1


cdef Py_ssize_t format_score(char* out, double value) noexcept:
    """Returns 0 if memory runs out."""
    return write_double(out, value)


cdef bint push_resp2(State lua, PyObject* reply, int depth) noexcept:
    """Pushes what values.to_lua() makes of a reply in RESP2. Returns False for a rare type."""
    cdef char[DOUBLE_BYTES_MAX] text
    cdef Py_ssize_t position = 0
    cdef PyObject* key
    cdef PyObject* value
    cdef int index = 0, overflow
    if is_bytes(reply):
        if type_of(reply) == <PyObject*>Status or type_of(reply) == <PyObject*>ErrorReply:
            api.createtable(lua, 0, 0)
            push_bytes(lua, reply)
            api.setfield(lua, -2, b"ok" if type_of(reply) == <PyObject*>Status else b"err")
        else:
            push_bytes(lua, reply)
    elif is_int(reply):
        api.pushnumber(lua, int_value(reply, &overflow))
        return not overflow
    elif reply == <PyObject*>None:
        api.pushboolean(lua, False)
    elif is_bytearray(reply):
        api.pushlstring(lua, bytearray_text(reply), size_of(reply))
    elif is_float(reply):
        position = format_score(text, float_value(reply))
        api.pushlstring(lua, text, position)
        return position > 0
    elif depth == REPLY_DEPTH_MAX or not api.checkstack(lua, SLOTS):
        return False
    elif is_list(reply):
        api.createtable(lua, size_of(reply), 0)
        for index in range(size_of(reply)):
            if not push_resp2(lua, list_item(reply, index), depth + 1):
                return False
            api.rawseti(lua, -2, index + 1)
    elif is_dict(reply):
        api.createtable(lua, 2 * dict_size(reply), 0)
        while dict_next(reply, &position, &key, &value):
            if not push_resp2(lua, key, depth + 1):
                return False
            api.rawseti(lua, -2, index + 1)
            if not push_resp2(lua, value, depth + 1):
                return False
            api.rawseti(lua, -2, index + 2)
            index += 2
    else:
        return False
    return True


cdef double as_number(PyObject* value) noexcept:
    return <object>value


cdef bint push_converted(State lua, PyObject* item, int depth) noexcept:
    """Pushes a result of values.to_lua(). Returns False if it is nested too deeply."""
    cdef Py_ssize_t position = 0
    cdef PyObject* key
    cdef PyObject* value
    cdef int index
    if depth > REPLY_DEPTH_MAX or not api.checkstack(lua, SLOTS):
        return False
    if item == <PyObject*>None:
        api.pushnil(lua)
    elif is_bytes(item):
        push_bytes(lua, item)
    elif item == Py_True or item == Py_False:
        api.pushboolean(lua, item == Py_True)
    elif is_list(item):
        api.createtable(lua, size_of(item), 0)
        for index in range(size_of(item)):
            if not push_converted(lua, list_item(item, index), depth + 1):
                return False
            api.rawseti(lua, -2, index + 1)
    elif is_dict(item):
        api.createtable(lua, 0, 0)  # not presized, as in Redis, so that pairs() yields the same order
        while dict_next(item, &position, &key, &value):
            if not (push_converted(lua, key, depth + 1) and push_converted(lua, value, depth + 1)):
                return False
            api.rawset(lua, -3)
    else:
        api.pushnumber(lua, as_number(item))
    return True
