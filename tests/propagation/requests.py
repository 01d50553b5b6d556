"""Generates random requests for every command in the command table."""

from __future__ import annotations

from hashlib import sha1
from random import Random

from starling.cluster.commands import BUILT_IN
from starling.cluster.spec.syntax import Argument
from starling.cluster.store.dump import dump
from starling.protocol.rdb.functions import dump_functions
from tests.parity.compare import Command
from tests.parity.drive import Family, name_of
from tests.parity.families import families
from tests.propagation.vocabulary import EXCLUDED, FILLS, SETTINGS, TEMPLATES, VALUES
from tests.support.json_requests import KEYS, JsonRequests
from tests.support.types import GENERATORS

TAG = b"{06S}"
"""Keys with this tag are in slot 0."""

SPECS = {spec.name: spec for spec in BUILT_IN if spec.handler is not None}
NAMES = sorted(SPECS.keys() - EXCLUDED.keys())
SCRIPT_CALLS = ("eval", "eval_ro", "evalsha", "evalsha_ro", "fcall", "fcall_ro")

_WEIGHTED = [name for name in NAMES for _ in range(4 if SPECS[name].writes else 1)]
_BY_GROUP = {
    group: [name for name in _WEIGHTED if SPECS[name].group == group] for group in (*FILLS, "generic")
}
_FAMILIES = {
    group: [
        family
        for family in families().values()
        if isinstance(family, Family) and not set(names).isdisjoint(family.covers.split())
    ]
    for group, names in _BY_GROUP.items()
}
_COUNTS = ("numkeys", "numfields", "numids", "num-vertices")
"""The arguments that say how often the next one is repeated."""


class NoGenerator(Exception):
    """A command has an argument for which vocabulary.py has no values."""


class Requests:
    """Draws requests. Most use the three keys of the command group `group`, so that they interact."""

    def __init__(self, random: Random, *, has_one_slot: bool) -> None:
        self._random = random
        self._tag = TAG if has_one_slot else b""
        self._json = JsonRequests(random.getrandbits(32))
        self._declared = {group: each.Requests(random.getrandbits(32)) for group, each in GENERATORS.items()}
        self.focus_on("string")

    def focus_on(self, group: str) -> None:
        """Also picks a few writes to draw often, because a fault may need several of them in a row."""
        self.group = group
        writes = [[name for name in _BY_GROUP[each] if SPECS[name].writes] for each in (group, "generic")]
        self._favorites = [*self._random.sample(writes[0], 3), self._random.choice(writes[1])]
        self._ttl_share = self._random.choice((0, 0.05, 0.2))

    def named(self, name: str) -> list[Command]:
        """Returns a request for the command, with any others that must surround it. Raises NoGenerator."""
        if name in TEMPLATES:
            return self.expand(self._random.choice(TEMPLATES[name]))
        if name in SCRIPT_CALLS:
            return self._script_call(name)
        if name == "config|set":
            directive = self._random.choice(list(SETTINGS))
            return [(b"CONFIG", b"SET", directive.encode(), self.one_of(SETTINGS[directive]))]
        spec = SPECS[name]
        if spec.group in GENERATORS:
            return [self._from_generator(name)]
        return [(*name.upper().encode().split(b"|"), *self._arguments(spec.arguments, spec.group))]

    def on_data(self) -> list[Command]:
        """Returns requests that read or write keys."""
        random, share = self._random, self._random.random()
        if share < 0.08:
            return self.expand(FILLS[self.group])
        if share < 0.08 + self._ttl_share:
            return self.expand("PEXPIRE <key> <ms>")
        group = "generic" if random.random() < 0.15 else self.group
        if share > 0.75:
            return self.named(random.choice(self._favorites))
        if share > 0.55 and group == "json":
            return [self._from_json_parity() for _ in range(3)]
        if share > 0.55 and _FAMILIES[group]:
            return [self._from_family(random.choice(_FAMILIES[group]))]
        return self.named(random.choice(_BY_GROUP[group]))

    def read(self) -> list[Command]:
        """Returns a read. It is never PFCOUNT, which updates a cache in the value, as in Redis."""
        names = (*_BY_GROUP[self.group], *_BY_GROUP["generic"])
        reads = [name for name in names if "readonly" in SPECS[name].flags and name != "pfcount"]
        return self.named(self._random.choice(reads))

    def expand(self, template: str) -> list[Command]:
        """Returns the requests of a template, in which semicolons separate them."""
        return [
            tuple(self._value(arg[1:-1]) if arg[0] == "<" else self.one_of(arg) for arg in request.split())
            for request in template.split(";")
        ]

    def one_of(self, values: str) -> bytes:
        return self._random.choice(values.split()).strip("'").encode()

    def _key(self) -> bytes:
        group = self.group if self._random.random() < 0.96 else self._random.choice(list(FILLS))
        return b"%b%b:%b" % (self._tag, group.encode(), self.one_of("a a a b b c"))

    def _from_family(self, family: Family) -> Command:
        """Draws from a parity test, which knows the extreme and invalid arguments, and replaces the keys."""
        argv = list(self._random.choice((*family.mixes, *family.careful)).draw(self._random))
        spec = SPECS.get(name_of(tuple(argv)))
        for index in spec.key_positions(argv) if spec and spec.accepts_argc(len(argv)) else ():
            argv[index] = self._key() if argv[index] in family.keys else self._tag + argv[index]
        return tuple(argv)

    def _from_json_parity(self) -> Command:
        """Its paths fit its own documents, so those get the keys that other requests replace least often."""
        keys = {KEYS[0]: b"json:c", KEYS[1]: b"json:d", b"{j}text": b"string:a"}
        return tuple(self._tag + keys[arg] if arg in keys else arg for arg in self._json.request())

    def _from_generator(self, name: str) -> Command:
        """Draws from the parity test of a declared type, and replaces the keys."""
        spec = SPECS[name]
        drawn = (self._declared[spec.group].request() for _ in range(10_000))
        argv = next((list(each) for each in drawn if name_of(tuple(each)) == name), None)
        if argv is None:
            raise NoGenerator(name)
        for index in spec.key_positions(argv) if spec.accepts_argc(len(argv)) else ():
            argv[index] = self._key()
        return tuple(argv)

    # Requests from the declared syntax

    def _arguments(self, arguments: tuple[Argument, ...], group: str) -> list[bytes]:
        random, argv, count = self._random, [], 0
        for argument in arguments:
            if argument.optional and random.random() < 0.6:
                continue
            for index in range((count or random.randint(1, 3)) if argument.multiple else 1):
                if argument.token is not None and (not index or argument.multiple_token):
                    argv.append(argument.token.encode())
                if argument.name in _COUNTS and not argument.children:
                    count = random.randint(1, 3)
                    argv.append(b"%d" % count)
                elif argument.kind == "oneof":
                    argv += self._arguments((random.choice(argument.children),), group)
                elif argument.kind in ("block", "pure-token"):
                    argv += self._arguments(argument.children, group)
                else:
                    argv.append(self._value(argument.name, argument.kind, group))
        return argv

    def _value(self, name: str, kind: str = "", group: str = "") -> bytes:
        if "key" in (name, kind):
            return self._key()
        if name == "script":
            return b"return 1"
        if name == "function-code":
            return self._library(b"return %b" % self._value("integer"))[1]
        if name == "serialized-value":
            is_library = group == "scripting"
            return dump_functions([self._value("function-code")]) if is_library else dump(b"12")
        is_index = kind == "integer" and name in ("start", "stop", "end", "id", "value")
        for known in (kind,) if is_index else (f"{group}:{name}", name, kind):
            if known in VALUES:
                return self.one_of(VALUES[known])
        raise NoGenerator(f"Add the argument {name!r} to VALUES, or its command to TEMPLATES")

    # Scripts

    def _script_call(self, name: str) -> list[Command]:
        args: list[bytes] = []
        only_reads = name.endswith("_ro")
        body = b" ".join(self._statement(args, only_reads) for _ in range(self._random.randint(1, 4)))
        command, rest = name.upper().encode(), (b"2", self._key(), self._key(), *args)
        flag = b"no-writes" if only_reads else self.one_of("'' allow-oom")
        if name.startswith("fcall"):
            function, code = self._library(body, flag)
            return [(b"FUNCTION", b"LOAD", b"REPLACE", code), (command, function, *rest)]
        if self._random.random() < 0.3:
            body = b"#!lua flags=%b\n%b" % (flag, body)
        if name.startswith("evalsha"):
            return [(b"SCRIPT", b"LOAD", body), (command, sha1(body).hexdigest().encode(), *rest)]
        return [(command, body, *rest)]

    def _library(self, body: bytes, flag: bytes = b"") -> tuple[bytes, bytes]:
        """Returns a function's name and its library's code. The name depends on the body: if the load fails,
        an older body must not get the new arguments, which could put a write under its redis.set_repl().
        """
        name = self._value("library-name")
        function = b"%b_%b" % (name, sha1(body).hexdigest()[:8].encode())
        fields = b"function_name='%b', callback=function(KEYS, ARGV) %b end" % (function, body)
        flags = b"'%b'" % flag if flag else b""
        return function, b"#!lua name=%b\nredis.register_function{%b, flags={%b}}" % (name, fields, flags)

    def _statement(self, args: list[bytes], only_reads: bool) -> bytes:
        """Returns a Lua statement, and adds the arguments that it needs to `args`."""
        share = self._random.random()
        if share < 0.05:
            return b"error('midway')"
        if share < 0.1:
            return b"redis.pcall('RESTORE', KEYS[2], 0, redis.call('DUMP', KEYS[1]) or '', 'REPLACE')"
        if share < 0.15:
            return self._calls(self.named("select"), args)
        if share < 0.18:
            return b"for _ = 1, 200000 do end"  # long enough to yield to other clients
        if share < 0.3:
            # Only reads, because a write would differ on purpose. They may find expired keys.
            reads, targets = self._calls(self.read(), args), self.one_of("NONE AOF REPLICA")
            return b"redis.set_repl(redis.REPL_%b) %b redis.set_repl(redis.REPL_ALL)" % (targets, reads)
        calls = self._calls(self.read() if only_reads and share < 0.9 else self.on_data(), args)
        return b"for _ = 1, 2 do %b end" % calls if share < 0.4 else calls

    def _calls(self, requests: list[Command], args: list[bytes]) -> bytes:
        calls = []
        for request in requests:
            first = len(args) + 1
            args += request
            calls.append(b"redis.%b(unpack(ARGV, %d, %d))" % (self.one_of("call pcall"), first, len(args)))
        return b" ".join(calls)
