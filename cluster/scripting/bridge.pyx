# cython: boundscheck=False, wraparound=False
"""The twin of bridge.py, as a function in C that Lua is handed behind lupa's back: what lupa would do for each call of
Python takes as long as the command.

The functions of Lua that it uses are those of the library that lupa has brought: another copy would not know the
runtime's state. None of those used here raises an error while there is memory.
"""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.math cimport signbit

from lupa import lua51

from starling.cluster.scripting.values cimport plain
from starling.cluster.scripting.values import NO_ARGUMENT, WRONG_ARGUMENT, number_text
from starling.protocol.resp.primitives cimport digits
from starling.protocol.resp.types import ErrorReply

cdef extern from "<dlfcn.h>" nogil:
    enum:
        RTLD_NOW
        RTLD_NOLOAD
    void* dlopen(const char* path, int flags)
    void* dlsym(void* library, const char* name)

ctypedef void* State
ctypedef int (*Function)(State lua) noexcept

cdef enum:
    NUMBER = 3  # Lua's types, as lua_type() tells them
    STRING = 4
    UPVALUE = -10003  # where a function finds what it was made with
    WHOLE_MAX = 0x20000000000000  # 2 ** 53: all integers up to it are doubles as well
    SLOTS = 4  # of Lua's stack: a table, a key, a value, and one to spare

cdef int (*get_top)(State) noexcept
cdef int (*type_at)(State, int) noexcept
cdef int (*check_stack)(State, int) noexcept
cdef const char* (*text_at)(State, int, size_t*) noexcept
cdef double (*number_at)(State, int) noexcept
cdef void* (*pointer_at)(State, int) noexcept
cdef void (*push_nil)(State) noexcept
cdef void (*push_number)(State, double) noexcept
cdef void (*push_boolean)(State, int) noexcept
cdef void (*push_text)(State, const char*, size_t) noexcept
cdef void (*push_pointer)(State, void*) noexcept
cdef void (*push_function)(State, Function, int) noexcept
cdef void (*create_table)(State, int, int) noexcept
cdef void (*set_pair)(State, int) noexcept
cdef void (*set_item)(State, int, int) noexcept
cdef const char* (*set_upvalue)(State, int, int) noexcept

cdef void* library = dlopen(lua51.__file__.encode(), RTLD_NOW | RTLD_NOLOAD)

cdef void* found(bytes name) except NULL:
    cdef void* function = dlsym(library, name) if library != NULL else NULL
    if function == NULL:
        raise ImportError(f"{lua51.__file__} does not offer {name.decode()}")
    return function

get_top = <int (*)(State) noexcept>found(b"lua_gettop")
type_at = <int (*)(State, int) noexcept>found(b"lua_type")
check_stack = <int (*)(State, int) noexcept>found(b"lua_checkstack")
text_at = <const char* (*)(State, int, size_t*) noexcept>found(b"lua_tolstring")
number_at = <double (*)(State, int) noexcept>found(b"lua_tonumber")
pointer_at = <void* (*)(State, int) noexcept>found(b"lua_touserdata")
push_nil = <void (*)(State) noexcept>found(b"lua_pushnil")
push_number = <void (*)(State, double) noexcept>found(b"lua_pushnumber")
push_boolean = <void (*)(State, int) noexcept>found(b"lua_pushboolean")
push_text = <void (*)(State, const char*, size_t) noexcept>found(b"lua_pushlstring")
push_pointer = <void (*)(State, void*) noexcept>found(b"lua_pushlightuserdata")
push_function = <void (*)(State, Function, int) noexcept>found(b"lua_pushcclosure")
create_table = <void (*)(State, int, int) noexcept>found(b"lua_createtable")
set_pair = <void (*)(State, int) noexcept>found(b"lua_rawset")
set_item = <void (*)(State, int, int) noexcept>found(b"lua_rawseti")
set_upvalue = <const char* (*)(State, int, int) noexcept>found(b"lua_setupvalue")

# lupa does not give away the state that Lua's functions want. But a thread is one, and its name has its address. What
# is on its stack is get(), and that has a variable for us to set.
cdef bytes DOOR = b"""
local inside
local function get() return inside end
local thread = coroutine.create(get)
return get, thread, tostring(thread):match("0x(%x+)")
"""


cdef class Bridge:
    cdef readonly object function
    cdef object _calls, _call

    def __init__(self, lua, calls):
        self._calls = calls
        self._call = calls.call
        get, thread, address = lua.execute(DOOR)
        cdef State state = <State><size_t>int(address, 16)
        push_pointer(state, <void*>self)
        push_function(state, call, 1)
        set_upvalue(state, 1, 1)
        self.function = get()

    cdef int answer(self, State lua) except -1:
        """Takes the arguments from the stack, puts the reply there, and tells how many values that is."""
        cdef list argv = []
        cdef int place, kind
        cdef size_t size
        cdef const char* text
        cdef double number
        cdef char[20] written
        cdef char* start
        for place in range(1, get_top(lua) + 1):
            kind = type_at(lua, place)
            if kind == STRING:
                text = text_at(lua, place, &size)
                argv.append(PyBytes_FromStringAndSize(text, size))
            elif kind == NUMBER:
                number = number_at(lua, place)
                if -WHOLE_MAX < number < WHOLE_MAX and number == <long long>number and (number or not signbit(number)):
                    start = digits(written + sizeof(written), <long long>number)
                    argv.append(PyBytes_FromStringAndSize(start, written + sizeof(written) - start))
                else:
                    argv.append(number_text(number, 17))
            else:
                return refuse(lua, WRONG_ARGUMENT)
        if not argv:
            return refuse(lua, NO_ARGUMENT)
        reply = self._call(argv)
        if type(reply) is ErrorReply:
            refuse(lua, reply)
            push_boolean(lua, True)
            return 3
        push(lua, plain(reply, self._calls.protocol))
        return 1


cdef int refuse(State lua, object reason):
    check_stack(lua, SLOTS)
    push_nil(lua)
    push_text(lua, PyBytes_AS_STRING(reason), PyBytes_GET_SIZE(reason))
    return 2


cdef int push(State lua, object value) except -1:
    cdef int place = 0
    if not check_stack(lua, SLOTS):
        raise RecursionError
    if value is None:
        push_nil(lua)
    elif type(value) is bytes:
        push_text(lua, PyBytes_AS_STRING(value), PyBytes_GET_SIZE(value))
    elif type(value) is bool:
        push_boolean(lua, value)
    elif isinstance(value, list):
        create_table(lua, <int>len(value), 0)
        for item in <list>value:
            place += 1
            push(lua, item)
            set_item(lua, -2, place)
    elif isinstance(value, dict):
        create_table(lua, 0, 0)  # it grows as Redis's do, so that pairs() has the same order
        for key, item in (<dict>value).items():
            push(lua, key)
            push(lua, item)
            set_pair(lua, -3)
    else:
        push_number(lua, value)
    return 0


cdef int call(State lua) noexcept with gil:
    bridge = <Bridge>pointer_at(lua, UPVALUE)
    try:
        return bridge.answer(lua)
    except Exception:
        return refuse(lua, bridge._calls.internal_error(b"redis.call"))
