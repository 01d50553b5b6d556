"""Puts a handler in C in front of a function that is written in Lua, as native.py describes.

Lua can leave any handler by longjmp, when memory runs out or a script is killed. So none of them owns a
Python object, and their buffers belong to Lua's garbage collector.
"""

from libc.limits cimport INT_MAX
from libc.math cimport fabs

from starling.cluster.scripting.bridge cimport ALL_RESULTS, GLOBALS, NIL, STRING, TABLE

cdef enum:
    CALL_COST = 1024  # A call takes few Lua instructions, but may search a long string or shift a long list.
    # The stack while handlers are registered.
    NATIVE_AT = 1
    SHARED_AT = 2
    PATHS_AT = 3
    ORIGINALS_AT = 4


cdef void open_native(State lua, PyObject* calls) noexcept:
    """Creates the table `native` at the bottom of the stack."""
    api.settop(lua, 0)
    api.createtable(lua, 0, 0)
    (<Shared*>api.newuserdata(lua, sizeof(Shared)))[0] = Shared(0, calls)
    api.pushvalue(lua, SHARED_AT)
    api.setfield(lua, NATIVE_AT, b"shared")  # This keeps it alive.
    api.pushvalue(lua, NATIVE_AT)
    api.pushcclosure(lua, accelerate, 1)
    api.setfield(lua, NATIVE_AT, b"accelerate")
    api.pushcclosure(lua, fallback_of, 0)
    api.setfield(lua, NATIVE_AT, b"fallback_of")


cdef void open_library(State lua, const char* name) noexcept:
    """Selects the library that register() adds to."""
    api.settop(lua, SHARED_AT)
    api.createtable(lua, 0, 0)
    api.pushvalue(lua, PATHS_AT)
    api.setfield(lua, NATIVE_AT, name)
    api.getfield(lua, GLOBALS, name)


cdef void register(State lua, const char* name, Handler handler, int variant=0) noexcept:
    cdef Path* path = <Path*>api.newuserdata(lua, sizeof(Path))
    path[0] = Path(handler, variant, NULL, <Shared*>api.touserdata(lua, SHARED_AT))
    api.setfield(lua, PATHS_AT, name)
    if api.type(lua, ORIGINALS_AT) == TABLE:
        api.getfield(lua, ORIGINALS_AT, name)
        path.original = api.tocfunction(lua, -1)
        api.settop(lua, ORIGINALS_AT)


cdef int accelerate(State lua) noexcept:
    cdef int argc = api.gettop(lua), paths = argc + 1, name = argc + 2, extra
    api.pushvalue(lua, 2)
    api.rawget(lua, UPVALUE)
    api.pushnil(lua)
    while api.next(lua, paths):
        api.pushvalue(lua, name)
        api.rawget(lua, 1)
        api.pushvalue(lua, UPVALUE)
        api.pushvalue(lua, name)
        for extra in range(3, argc + 1):
            api.pushvalue(lua, extra)
        api.pushcclosure(lua, dispatch, api.gettop(lua) - name)
        api.pushvalue(lua, name)
        api.insert(lua, -2)
        api.rawset(lua, 1)
    return 0


cdef int fallback_of(State lua) noexcept:
    return api.tocfunction(lua, 1) == dispatch and api.getupvalue(lua, 1, GLOBALS - FALLBACK) != NULL


cdef int dispatch(State lua) noexcept:
    """The C function of every accelerated function."""
    cdef Job job
    job.lua, job.path, job.argc = lua, <Path*>api.touserdata(lua, PATH), api.gettop(lua)
    spend(&job, CALL_COST)
    cdef int results = job.path.handler(&job)
    if results != DECLINED:
        return results
    api.settop(lua, job.argc)
    api.pushvalue(lua, FALLBACK)
    api.insert(lua, 1)
    api.call(lua, job.argc, ALL_RESULTS)
    return api.gettop(lua)


cdef void run_hook(Job* job) noexcept:
    """Lets the script yield to the event loop or be killed. Lua's instruction hook does not run in C."""
    job.path.shared.work = 0
    api.getfield(job.lua, NATIVE, b"hook")
    api.call(job.lua, 0, 0)


cdef bint begin_input(Job* job, int index) noexcept:
    cdef size_t size
    if api.type(job.lua, index) != STRING:
        return False
    job.at = <const unsigned char*>api.tolstring(job.lua, index, &size)
    job.end = job.at + size
    return True


cdef void grow(Job* job, size_t size) noexcept:
    job.capacity = 2 * job.size + size
    job.out = <char*>memcpy(api.newuserdata(job.lua, job.capacity), job.out, job.size)
    api.replace(job.lua, job.argc + 1)


cdef bint int_argument(Job* job, int index, int* value) noexcept:
    """Reads a number or a numeric string, without its fraction. Returns False if it is none, or is huge."""
    cdef double number = api.tonumber(job.lua, index)
    if not fabs(number) <= INT_MAX or (number == 0 and not api.isnumber(job.lua, index)):
        return False
    value[0] = <int>number
    return True


cdef bint optional_int(Job* job, int index, int* value) noexcept:
    """Like int_argument(), but leaves `value` unchanged for a missing or nil argument."""
    return index > job.argc or api.type(job.lua, index) == NIL or int_argument(job, index, value)
