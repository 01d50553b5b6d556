"""Lets GCC optimize the modules of the request path together. Only setup.py uses this module.

Cython calls other modules only through pointers, which no compiler can inline. So this rewrites their C files
to call each other by name. A call that it does not recognize keeps its pointer.
"""

from __future__ import annotations

import re
from functools import reduce
from pathlib import Path

REQUEST_PATH = {
    "cluster.commands.overwrites": "overwritten_type",
    "cluster.engine.command_table": "CommandEntry.slot CommandTable.find CommandTable.find_propagated "
    "CommandTable.hot",
    "cluster.engine.engine": "",
    "cluster.engine.executor": "Executor._end_request Executor._note_writes Executor._propagate "
    "Executor._record",
    "cluster.engine.fast_path": "FastPath._serves_keys FastPath.allows FastPath.allows_reads "
    "FastPath.allows_writes _is_plain",
    "cluster.engine.invoke": "invoke",
    "cluster.engine.key_marks": "KeyMarks.put",
    "cluster.engine.propagate": "Propagation._add_sole Propagation._feed_command",
    "cluster.engine.reply_rules": "ReplyRules._for_write ReplyRules._may_be_resent",
    "cluster.engine.unsafe_writes": "UnsafeWrites.take_calls",
    "cluster.engine.write_acks": "WriteAcks.covers WriteAcks.deadline_ms WriteAcks.is_any_read_safe "
    "WriteAcks.may_show WriteAcks.note_write WriteAcks.read_lease_ends_ms",
    "cluster.node.clients.connections": "ClientConnection._add_reply",
    "cluster.node.clients.replies": "Chunk.size_bytes ReplyQueue._last_chunk ReplyQueue.add",
    "cluster.node.clients.requests": "RequestQueue.next",
    "cluster.replication.replication": "Replication.feeds_anyone",
    "cluster.server.aof_buffer": "AofBuffer.feed_command",
    "cluster.server.stored_writes": "StoredWrites.awaited_bytes StoredWrites.is_awaited",
    "cluster.spec.command": "CommandStats.count",
    "cluster.store.clock": "Clock.monotonic_ms Clock.stopwatch_ns",
    "cluster.store.key_entry": "collection_in entry_of expiry_of keep put_in stored_value touch value_in",
    "cluster.store.keyspace": "Keyspace._touch",
    "cluster.store.prefetch": "",
    "cluster.store.table": "Slot._find Slot.fetch_cell Slot.get Slot.likely_entry",
    "protocol.keyslot": "key_slot",
    "protocol.resp.fast_reader": "number",
    "protocol.resp.large_bulks": "is_huge is_large",
    "protocol.resp.primitives": "add_bulk add_command add_ok command_bytes size_of write_command",
    "protocol.resp.reader": "RequestReader.next",
    "protocol.resp.writer": "",
    "protocol.reused_bytes": "",
    "protocol.reused_lists": "take_last",
}
"""The modules that GCC optimizes together, each with its functions to inline. A request makes a hundred calls
among them. GCC would inline few by itself, because their error exits make them look large.
"""

EXPORTED_FUNCTION = r"(?:\(void \(\*\)\(void\)\)&|\n  __pyx_vtable_.*\))(__pyx_f_\w+)"
METHOD_CALL = r"\(\(struct __pyx_vtabstruct_(\w+) \*\)(?:(?!__pyx_vtab)[^;\n])*__pyx_vtab\)->([\w.]+)\("


def with_direct_calls(c_files: dict[str, str]) -> dict[str, str]:
    """Writes a version of each C file of REQUEST_PATH that calls the others by name. Returns the paths."""
    texts = {f"starling.{name}": Path(c_files[f"starling.{name}"]).read_text() for name in REQUEST_PATH}
    defined = {name: re.findall(EXPORTED_FUNCTION, text) for name, text in texts.items()}
    methods, known = sole_methods(c_files), {each for found in defined.values() for each in found}

    def declare(function: str, pointer: str) -> str:
        return f'extern __typeof__(*{pointer}) direct{function} __attribute__((visibility("hidden")));'

    def call_method(call: re.Match[str]) -> str:
        if (function := methods.get((call[1], call[2]), "")) not in known:
            return call[0]
        declaration = declare(function, f"((struct __pyx_vtabstruct_{call[1]} *)0)->{call[2]}")
        return f"({{{declaration} direct{function};}})("

    def call_function(pointer: re.Match[str]) -> str:
        if (function := pointer[1]) not in known:
            return pointer[0]
        macro = f"#define {function}(...) direct{function}(__VA_ARGS__)"
        return f"{pointer[0]}\n{declare(function, function)}\n{macro}"

    paths = {}
    for name, text in texts.items():
        made = re.sub(METHOD_CALL, call_method, text)
        made = re.sub(r"(?m)^static .*\(\*(__pyx_f_\w+)\)\(.*/\*proto\*/$", call_function, made)
        for each in REQUEST_PATH[name.removeprefix("starling.")].split():
            tail = (each if "." in each else f"{name.rpartition('.')[2]}.{each}").replace(".", "_")
            definition = rf"(?m)^static (?:CYTHON_INLINE )?(?=[^(\n]*\d{tail}\(.*\{{$)"
            made = re.sub(definition, "static inline __attribute__((always_inline)) ", made)
        for each in sorted({*defined[name]}):
            made += f'\n{declare(each, each).removesuffix(";")} __attribute__((alias("{each}")));'
        path = Path(c_files[name]).with_suffix(".direct.c")
        if not path.exists() or path.read_text() != made:
            path.write_text(made)
        paths[name] = str(path)
    return paths


def sole_methods(c_files: dict[str, str]) -> dict[tuple[str, str], str]:
    """Maps a class and the name of a method that it declares to the C function, unless it is overridden."""
    bases: dict[str, str] = {}
    entries: list[tuple[str, str, str]] = []
    for path in c_files.values():
        text = Path(path).read_text()
        bases |= re.findall(r"\n  __pyx_vtable_(\w+)\.__pyx_base = \*__pyx_vtabptr_(\w+);", text)
        entries += re.findall(r"\n  __pyx_vtable_(\w+)\.([\w.]+) = \(.*\)(__pyx_f_\w+);", text)
    functions: dict[tuple[str, str], list[str]] = {}
    for kind, member, function in entries:
        *levels, name = member.split(".")
        declaring = reduce(lambda each, _: bases[each], levels, kind)
        functions.setdefault((declaring, name), []).append(function)
    return {key: each[0] for key, each in functions.items() if len(each) == 1}
