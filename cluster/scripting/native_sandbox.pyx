# cython: cdivision=True
"""The fast paths of sandbox.lua.

Most of them check that the sandbox has nothing to prevent, and then run Lua's own function in the same stack
frame. Its results and errors are therefore those of Redis.
"""

from libc.limits cimport INT_MAX
from libc.math cimport fabs, floor
from libc.stdint cimport int64_t, uint32_t, uint64_t
from libc.string cimport memcpy, strchr, strcmp, strcspn, strncmp

from starling.cluster.scripting.bridge cimport (
    ALL_RESULTS, FUNCTION, NIL, NUMBER, STRING, TABLE, USERDATA, api, arguments
)
from starling.cluster.scripting.fast_path cimport (
    DECLINED, EXTRA, Job, begin_input, begin_output, int_argument, open_library, optional_int, push_output,
    put, register, spend,
)

import hashlib

cdef enum:  # what sandbox.lua passes to accelerate()
    INTERNAL = EXTRA  # for the globals and coroutine
    PROXIED = EXTRA - 1
    ARRAY_METATABLE = EXTRA - 2
    UNPACKED_MAX = EXTRA - 3
    PAIRS_ITERATOR = EXTRA - 4
    IPAIRS_ITERATOR = EXTRA - 5
    HOOKED = EXTRA - 1  # for coroutine
    WRAPPED = EXTRA - 2
    PATTERN_BYTES_MAX = EXTRA  # for string
    TEXT_BYTES_MAX = EXTRA - 1
    RANDOM_STATE = EXTRA  # for math

cdef enum:
    ERROR_LEVEL_MAX = 10
    SHA1_DIGITS = 40

cdef enum Request:
    SET_PROTOCOL, SET_REPLICATION, IS_LOGGED, MAY_CALL, CLOCK, SHA1

cdef object sha1 = hashlib.sha1


cdef void register_sandbox(State lua) noexcept:
    open_library(lua, b"_G")
    register(lua, b"type", type_name)
    register(lua, b"pairs", iterate, PAIRS_ITERATOR)
    register(lua, b"ipairs", iterate, IPAIRS_ITERATOR)
    register(lua, b"next", on_table)
    register(lua, b"rawget", on_table)
    register(lua, b"rawset", on_table)
    register(lua, b"setmetatable", set_metatable)
    register(lua, b"getmetatable", get_metatable)
    register(lua, b"unpack", unpack)
    register(lua, b"error", raise_error)
    register(lua, b"pcall", protected_call)
    register(lua, b"xpcall", handled_call)
    register(lua, b"collectgarbage", count_garbage)
    open_library(lua, b"coroutine")
    register(lua, b"create", create, HOOKED)
    register(lua, b"wrap", create, WRAPPED)
    register(lua, b"resume", resume)
    open_library(lua, b"string")
    register(lua, b"find", match)
    register(lua, b"match", match)
    register(lua, b"gmatch", match)
    register(lua, b"gfind", match)
    register(lua, b"gsub", match)
    register(lua, b"rep", repeat)
    open_library(lua, b"table")
    register(lua, b"insert", insert)
    register(lua, b"remove", on_table)
    register(lua, b"sort", on_table)
    open_library(lua, b"math")
    register(lua, b"random", draw)
    register(lua, b"randomseed", seed)
    open_library(lua, b"os")
    register(lua, b"clock", ask, CLOCK)
    open_library(lua, b"redis")
    register(lua, b"status_reply", status_reply)
    register(lua, b"error_reply", error_reply)
    register(lua, b"sha1hex", sha1_hex)
    register(lua, b"log", log)
    register(lua, b"acl_check_cmd", ask, MAY_CALL)
    register(lua, b"setresp", configure, SET_PROTOCOL)
    register(lua, b"set_repl", configure, SET_REPLICATION)


cdef inline int original_if(Job* job, bint is_safe) noexcept:
    return job.path.original(job.lua) if is_safe and job.path.original != NULL else DECLINED


# Tables and strings


cdef int on_table(Job* job) noexcept:
    """Handles a real table. A read-only table is a userdata."""
    return original_if(job, api.type(job.lua, 1) == TABLE)


cdef int type_name(Job* job) noexcept:
    if api.type(job.lua, 1) != USERDATA:
        return original_if(job, True)
    api.pushvalue(job.lua, 1)
    api.rawget(job.lua, PROXIED)
    return original_if(job, api.type(job.lua, -1) == NIL)


cdef int iterate(Job* job) noexcept:
    if api.type(job.lua, 1) != TABLE:
        return DECLINED
    api.pushvalue(job.lua, job.path.variant)
    api.pushvalue(job.lua, 1)
    if job.path.variant == PAIRS_ITERATOR:
        api.pushnil(job.lua)
    else:
        api.pushnumber(job.lua, 0)
    return 3


cdef int set_metatable(Job* job) noexcept:
    return on_table(job) if api.type(job.lua, 2) != USERDATA else DECLINED


cdef int get_metatable(Job* job) noexcept:
    return DECLINED if on_table(job) == DECLINED or api.rawequal(job.lua, -1, ARRAY_METATABLE) else 1


cdef int unpack(Job* job) noexcept:
    if api.type(job.lua, 1) != TABLE:
        return DECLINED
    cdef int first = 1, last = <int>min(api.objlen(job.lua, 1), <size_t>INT_MAX)
    if not (optional_int(job, 2, &first) and optional_int(job, 3, &last)):
        return DECLINED
    return original_if(job, <double>last - first < api.tonumber(job.lua, UNPACKED_MAX))


cdef int insert(Job* job) noexcept:
    cdef int position
    return on_table(job) if job.argc == 2 or (int_argument(job, 2, &position) and position >= 0) else DECLINED


cdef int match(Job* job) noexcept:
    if not begin_input(job, 2):
        return DECLINED
    return original_if(job, job.end - job.at <= api.tonumber(job.lua, PATTERN_BYTES_MAX))


cdef int repeat(Job* job) noexcept:
    cdef int count
    if not (begin_input(job, 1) and job.at < job.end and int_argument(job, 2, &count)):
        return DECLINED
    return original_if(job, (count + 1.0) * (job.end - job.at) <= api.tonumber(job.lua, TEXT_BYTES_MAX))


cdef int count_garbage(Job* job) noexcept:
    if job.argc != 1 or not begin_input(job, 1):
        return DECLINED
    return original_if(job, not strcmp(<const char*>job.at, b"count"))


# Errors


cdef int raise_error(Job* job) noexcept:
    """Handles a level that none of the sandbox's own stack frames would shift."""
    cdef int level = 1, each
    if not job.argc or not optional_int(job, 2, &level) or level > ERROR_LEVEL_MAX:
        return DECLINED
    if is_text(job.lua, 1):
        for each in range(1, level + 1):
            api.where(job.lua, each)
            if not strncmp(api.tolstring(job.lua, -1, NULL), b"[C]", 3):
                return DECLINED
            api.settop(job.lua, job.argc)
    return original_if(job, True)


cdef inline bint is_text(State lua, int index) noexcept:
    cdef int kind = api.type(lua, index)
    return kind == STRING or kind == NUMBER


cdef void hide_exception(State lua) noexcept:
    """Applies internal() to the error on top of the stack."""
    if api.type(lua, -1) == USERDATA:
        api.pushvalue(lua, INTERNAL)
        api.insert(lua, -2)
        api.call(lua, 1, 1)


cdef int protected_call(Job* job) noexcept:
    cdef State lua = job.lua
    if not job.argc:
        return DECLINED
    api.pushboolean(lua, True)  # This goes first, because the results may fill the stack.
    api.insert(lua, 1)
    if api.pcall(lua, job.argc - 1, ALL_RESULTS, 0):
        api.pushboolean(lua, False)
        api.replace(lua, 1)
        hide_exception(lua)
        if api.type(lua, 2) == TABLE:
            api.getfield(lua, 2, b"err")
            if is_text(lua, 3):
                api.replace(lua, 2)
            api.settop(lua, 2)
    return api.gettop(lua)


cdef int handled_call(Job* job) noexcept:
    cdef State lua = job.lua
    if job.argc != 2:
        return DECLINED
    api.pushboolean(lua, True)
    api.pushvalue(lua, 1)
    if api.pcall(lua, 0, ALL_RESULTS, 0):
        api.pushboolean(lua, False)
        api.replace(lua, 3)
        hide_exception(lua)
        api.pushvalue(lua, 2)
        api.insert(lua, -2)
        api.pcall(lua, 1, 1, 0)
    return api.gettop(lua) - 2


# Coroutines


cdef int create(Job* job) noexcept:
    if api.type(job.lua, 1) != FUNCTION or api.tocfunction(job.lua, 1) != NULL:
        return DECLINED
    api.pushvalue(job.lua, job.path.variant)
    api.pushvalue(job.lua, 1)
    api.call(job.lua, 1, 1)
    return 1


cdef int resume(Job* job) noexcept:
    cdef int results = original_if(job, True)
    if results == 2 and not api.toboolean(job.lua, -2):
        hide_exception(job.lua)
    return results


# math.random


cdef int draw(Job* job) noexcept:
    cdef int first = 1, last = 1
    if job.argc > 2 or (job.argc == 2 and not int_argument(job, 1, &first)):
        return DECLINED
    if (job.argc and not int_argument(job, job.argc, &last)) or first > last:
        return DECLINED
    api.rawgeti(job.lua, RANDOM_STATE, 1)
    cdef uint64_t state = (<uint64_t>api.tonumber(job.lua, -1) * 0x5DEECE66DULL + 0xB) & 0xFFFFFFFFFFFFULL
    cdef double share = <double>((state >> 17) % INT_MAX) / INT_MAX
    api.pushnumber(job.lua, state)
    api.rawseti(job.lua, RANDOM_STATE, 1)
    api.pushnumber(job.lua, floor(share * (<double>last - first + 1)) + first if job.argc else share)
    return 1


cdef int seed(Job* job) noexcept:
    cdef double number = api.tonumber(job.lua, 1)
    if not api.isnumber(job.lua, 1) or not fabs(number) < 9223372036854775808.0:
        return DECLINED
    api.pushnumber(job.lua, <uint64_t><uint32_t><int64_t>number << 16 | 0x330E)
    api.rawseti(job.lua, RANDOM_STATE, 1)
    return 0


# The redis library


cdef int status_reply(Job* job) noexcept:
    if job.argc != 1 or api.type(job.lua, 1) != STRING:
        return DECLINED
    api.createtable(job.lua, 0, 1)
    api.pushvalue(job.lua, 1)
    api.setfield(job.lua, -2, b"ok")
    return 1


cdef int error_reply(Job* job) noexcept:
    if job.argc != 1 or not begin_input(job, 1):
        return DECLINED
    cdef const char* text = <const char*>job.at + (job.at[0] == c"-")
    cdef size_t size = strcspn(text, b"\r\n")
    if text[size]:
        return DECLINED
    begin_output(job)
    if strchr(text, c" ") == NULL:
        put(job, b"ERR ", 4)
    put(job, text, size)
    api.createtable(job.lua, 0, 1)
    push_output(job)
    api.setfield(job.lua, -2, b"err")
    return 1


cdef int sha1_hex(Job* job) noexcept:
    if job.argc != 1 or api.tolstring(job.lua, 1, NULL) == NULL:  # That converts a number to a string.
        return DECLINED
    begin_input(job, 1)
    begin_output(job)
    spend(job, job.end - job.at)
    return DECLINED if call_python(job, SHA1, 0) == DECLINED else push_output(job)


cdef int log(Job* job) noexcept:
    """Drops a message below `loglevel`. Writing any other takes longer than the Lua code does."""
    cdef int level
    if job.argc < 2 or not int_argument(job, 1, &level) or not 0 <= level <= 3:
        return DECLINED
    return call_python(job, IS_LOGGED, level)


cdef int configure(Job* job) noexcept:
    cdef int value, least = 2 if job.path.variant == SET_PROTOCOL else 0
    if job.argc != 1 or not int_argument(job, 1, &value) or not least <= value <= 3:
        return DECLINED
    return call_python(job, job.path.variant, value)


cdef int ask(Job* job) noexcept:
    return call_python(job, job.path.variant, 0)


cdef int call_python(Job* job, int request, int value) noexcept with gil:
    """Returns what a handler does. It owns Python objects, so it must not let Lua allocate. It takes the GIL
    because lupa releases that while a function library loads.
    """
    calls = <object>job.path.shared.calls
    try:
        if request == SET_PROTOCOL:
            calls.protocol = value
        elif request == SET_REPLICATION:
            calls.set_replication(value)
        elif request == IS_LOGGED:
            return DECLINED if calls.is_logged(value) else 0
        elif request == CLOCK:
            api.pushnumber(job.lua, calls.clock_s())
            return 1
        elif request == MAY_CALL:
            argv = arguments(job.lua)
            is_allowed = calls.may_call(argv) if argv else None
            if is_allowed is None:
                return DECLINED
            api.pushboolean(job.lua, is_allowed)
            return 1
        else:
            digest = (<str>sha1(job.at[: job.end - job.at]).hexdigest()).encode("ascii")
            memcpy(job.small, <const char*>digest, SHA1_DIGITS)
            job.size = SHA1_DIGITS
        return 0
    except Exception:
        return DECLINED  # The Lua code repeats the call, and logs the exception.
