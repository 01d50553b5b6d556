"""A row for each function that Redis adds to Lua, and for the usual ones of Lua's own libraries."""

from __future__ import annotations

from starling.tools.bench.workloads.cases import Case
from starling.tools.bench.workloads.commands import sha
from starling.tools.bench.workloads.string_cases import SMALL

_SCRIPT = """
local text, list, job = 'send-email:1234:high', {3, 1, 2}, {id = 7, name = 'send-email', tags = {'a', 'bc'}}
local input = %s
for i = 1, 200 do %s(%s) end
return 1
"""
_INPUTS = {
    "struct": "struct.pack('dLc0', 1.5, #text, text)",
    "cjson": "cjson.encode(job)",
    "cmsgpack": "cmsgpack.pack(job)",
}
_ARGUMENTS = {
    "struct.pack": "'dLc0', i, #text, text",
    "struct.unpack": "'dLc0', input",
    "struct.size": "'>dLi2'",
    "cjson.encode cmsgpack.pack pairs": "job",
    "cjson.decode cmsgpack.unpack cmsgpack.unpack_one": "input",
    "cmsgpack.unpack_limit": "input, 1",
    "bit.tobit bit.tohex bit.bnot bit.bswap math.floor math.random math.randomseed tostring": "i",
    "bit.band bit.bor bit.bxor bit.lshift bit.rshift bit.arshift bit.rol bit.ror": "i, 5",
    "redis.sha1hex redis.status_reply redis.error_reply": "text",
    "redis.call redis.pcall redis.acl_check_cmd": "'GET', KEYS[1]",
    "redis.log": "redis.LOG_DEBUG, text",
    "redis.setresp": "2",
    "redis.set_repl": "redis.REPL_ALL",
    "redis.replicate_commands os.clock": "",
    "string.find string.match string.gmatch": "text, '%d+'",
    "string.gsub": "text, ':', '/'",
    "string.format": "'%s:%d', text, i",
    "string.rep string.sub": "text, 3",
    "table.concat table.sort unpack": "list",
    "table.insert rawset": "list, i, i",
    "setmetatable": "list, job",
    "tonumber": "'1234'",
    "pcall": "type, i",
}


def _case(function: str, arguments: str) -> Case:
    script = _SCRIPT % (_INPUTS.get(function.partition(".")[0], "nil"), function, arguments)
    setup = (("SCRIPT", "LOAD", script),)
    return Case(f"library:{function}", f"EVALSHA {sha(script)} 1 $key", data=SMALL, setup=setup)


LIBRARY = [_case(name, arguments) for names, arguments in _ARGUMENTS.items() for name in names.split()]
