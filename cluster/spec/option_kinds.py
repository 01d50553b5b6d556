"""The value types of configuration directives: how each is parsed, validated and formatted.

Source: https://redis.io/docs/latest/operate/oss_and_stack/management/config-file/. Error messages match Redis
7.0.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, Generic, NamedTuple, TypeVar, overload

from starling.cluster.spec.typing_mistakes import is_comment

T = TypeVar("T")

AUTO = -1
INT_MAX = 2**31 - 1
LONG_MAX = 2**63 - 1
_ULONG_MAX = 2**64 - 1
_FILE_NAME_BYTES_MAX = 255
_UNITS = {"": 1, "b": 1, "k": 1000, "kb": 1 << 10, "m": 10**6, "mb": 1 << 20, "g": 10**9, "gb": 1 << 30}
_MEMORY = re.compile(r"(\d{0,25})([a-z]*)")
_INTEGER = re.compile(r"-?\d{1,20}")


class OptionError(Exception):
    """An invalid value for a directive. The message is the reason that Redis gives."""


def parse_memory(text: str) -> int | None:
    """Returns the bytes in "100mb", "1k" (1000), "1kb" (1024) or "" (0). Returns None for invalid text."""
    match = _MEMORY.fullmatch(text.lower())
    if match is None or match[2] not in _UNITS:
        return None
    return min(int(match[1] or 0) * _UNITS[match[2]], _ULONG_MAX)


def parse_cpu_list(text: str) -> set[int]:
    """Returns the CPUs in a list such as "0,2,8-15:2", where ":2" is a step. Raises ValueError."""
    cpus: set[int] = set()
    for part in text.split(","):
        match = re.fullmatch(r"(\d{1,4})(?:-(\d{1,4})(?::([1-9]\d{0,3}))?)?", part.strip())
        if match is None or int(match[2] or match[1]) < int(match[1]):
            raise ValueError(f"'{part}' is not a CPU number or range")
        cpus.update(range(int(match[1]), int(match[2] or match[1]) + 1, int(match[3] or 1)))
    return cpus


class Option(Generic[T]):
    """A configuration directive, named after its attribute unless `name` is given.

    - `immutable`: can be set only at startup.
    - `protected`: CONFIG SET requires enable-protected-configs.
    - `while_loading`: CONFIG SET accepts it while the dataset is loading.
    - `hidden`: CONFIG GET shows it for its exact name, but not for a pattern.
    - `several`: the value can have more than one argument.
    - `shared`: a self-managing cluster can set it for all members. Pass False if it describes one node, or if
      a node needs it to reach the others. Immutable and protected directives are never shared.
    - `shared_range`: the values that can be shared, if others could keep the cluster from undoing the change.
    - `alias`: other names for it, separated by spaces.

    Values are stored in the instance's __dict__, which takes precedence over this non-data descriptor, so
    reading one costs no more than a plain attribute.
    """

    several = False
    shown = True
    is_reference = False

    def __init__(
        self,
        default: T,
        *,
        name: str = "",
        alias: str = "",
        hidden: bool = False,
        immutable: bool = False,
        protected: bool = False,
        while_loading: bool = True,
        secret: bool = False,
        shared: bool = True,
        shared_range: tuple[int, int] | None = None,
    ) -> None:
        self.default = default
        self.name = name
        self.attribute = ""
        self.aliases = alias.split()
        self.hidden = hidden
        self.immutable = immutable
        self.protected = protected
        self.while_loading = while_loading
        self.secret = secret
        self.shared = shared and not (immutable or protected)
        self.shared_range = shared_range

    def __set_name__(self, owner: type, attribute: str) -> None:
        self.attribute = attribute
        self.name = self.name or attribute.replace("_", "-")

    @overload
    def __get__(self, instance: None, owner: type) -> Option[T]: ...
    @overload
    def __get__(self, instance: object, owner: type) -> T: ...
    def __get__(self, instance: object | None, owner: type) -> Option[T] | T:
        return self if instance is None else self.default

    def parse(self, args: list[str]) -> T:
        """Converts the directive's arguments to its value. Raises OptionError."""
        raise NotImplementedError

    def add(self, present: T | None, args: list[str]) -> T:
        """Returns the value after one more config line, given the `present` one. By default the last wins."""
        del present
        return self.parse(args)

    def show(self, value: T) -> str:
        """Formats a value for CONFIG GET."""
        return str(value)

    def lines(self, value: T) -> list[str]:
        """Formats a value as config file lines, without the directive's name."""
        return [quote(self.show(value))]


def quote(text: str) -> str:
    """Quotes an argument for a config file, if it needs quoting."""
    if text and not re.search(r"[^!#-&(-\[\]-~]", text) and not is_comment(text):
        return text
    escaped = text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n").replace("\r", "\\r")
    return '"' + escaped.replace("\0", "\\x00") + '"'


def _single(args: list[str]) -> str:
    if len(args) != 1:
        raise OptionError("wrong number of arguments")
    return args[0]


class Boolean(Option[bool]):
    """A directive whose value is yes or no."""

    def parse(self, args: list[str]) -> bool:
        arg = _single(args).lower()
        if arg not in ("yes", "no"):
            raise OptionError("argument must be 'yes' or 'no'")
        return arg == "yes"

    def show(self, value: bool) -> str:
        return "yes" if value else "no"


class Integer(Option[int]):
    """An integer directive. Values outside `low` to `high` are rejected, and accepted ones are then clamped
    to the range `least` to `most`. The `check` callback returns an error message for an invalid value, or
    None.
    """

    def __init__(
        self,
        default: int,
        low: int = 0,
        high: int = INT_MAX,
        *,
        least: int | None = None,
        most: int | None = None,
        check: Callable[[int], str | None] = lambda _value: None,
        **rest: Any,
    ) -> None:
        super().__init__(default, **rest)
        self._check = check
        self.low = low
        self.high = high
        self.least = low if least is None else least
        self.most = high if most is None else most

    def parse(self, args: list[str]) -> int:
        arg = _single(args)
        if not _INTEGER.fullmatch(arg) or not -LONG_MAX - 1 <= int(arg) <= LONG_MAX:
            raise OptionError("argument couldn't be parsed into an integer")
        return self.bounded(int(arg))

    def bounded(self, value: int) -> int:
        if not self.low <= value <= self.high:
            raise OptionError(f"argument must be between {self.low} and {self.high} inclusive")
        if error := self._check(value):
            raise OptionError(error)
        return min(max(value, self.least), self.most)


class IntegerOrAuto(Integer):
    """An integer, or the word `auto`, which is stored as AUTO."""

    def parse(self, args: list[str]) -> int:
        if (arg := _single(args)).lower() == "auto":
            return AUTO
        if not _INTEGER.fullmatch(arg):
            raise OptionError("argument must be auto or an integer")
        return super().parse(args)

    def show(self, value: int) -> str:
        return "auto" if value == AUTO else str(value)


class OptionalDuration(Integer):
    """A duration where 0 means off and any other value is raised to at least `least`."""

    def __init__(self, least: int, **rest: Any) -> None:
        super().__init__(0, least=least, **rest)

    def bounded(self, value: int) -> int:
        return super().bounded(value) if value else 0


class Octal(Integer):
    """An octal file mode."""

    def parse(self, args: list[str]) -> int:
        arg = _single(args)
        if not re.fullmatch(r"[0-7]{1,8}", arg):
            raise OptionError("argument couldn't be parsed as an octal number")
        value = int(arg, 8)
        if value > self.high:
            raise OptionError(f"argument must be between {self.low:o} and {self.high:o} inclusive")
        return value

    def show(self, value: int) -> str:
        return f"{value:o}"


class Memory(Integer):
    """A size in bytes, with an optional unit such as mb."""

    def __init__(self, default: int, low: int = 0, high: int = LONG_MAX, **rest: Any) -> None:
        super().__init__(default, low, high, **rest)

    def parse(self, args: list[str]) -> int:
        value = -1 if args == ["-1"] and self.low < 0 else parse_memory(_single(args))
        if value is None:
            raise OptionError("argument must be a memory value")
        return self.bounded(value)


class MemoryOrPercent(Option[int]):
    """A size in bytes or a percentage of maxmemory. A percentage is stored as a negative number."""

    def parse(self, args: list[str]) -> int:
        arg = _single(args)
        if arg.endswith("%"):
            if not re.fullmatch(r"\d{1,18}%", arg):
                raise OptionError("argument must be a memory or percent value")
            if int(arg[:-1]) > 100:
                raise OptionError("percentage argument must be less or equal to 100")
            return -int(arg[:-1])
        value = parse_memory(arg)
        if value is None:
            raise OptionError("argument must be a memory or percent value")
        return min(value, LONG_MAX)

    def show(self, value: int) -> str:
        return f"{-value}%" if value < 0 else str(value)


class Choice(Option[str]):
    """A directive whose value is one of a fixed set of keywords, or several in any order if `combines` is
    set.

    The `check` callback returns an error message for an invalid combination, or None. `newer` holds further
    keywords from later servers, which the error message of Redis 7.0 does not list.
    """

    def __init__(
        self,
        default: str,
        choices: str,
        *,
        newer: str = "",
        combines: bool = False,
        check: Callable[[list[str]], str | None] | None = None,
        **rest: Any,
    ) -> None:
        super().__init__(default, **rest)
        self._listed = choices.split()
        self.choices = self._listed + newer.split()
        self.check = check
        self.several = combines

    def parse(self, args: list[str]) -> str:
        lowered = [arg.lower() for arg in args]
        if not self.several:
            _single(args)
        if not lowered or any(arg not in self.choices for arg in lowered):
            raise OptionError(f"argument(s) must be one of the following: {', '.join(self._listed)}")
        reason = self.check(lowered) if self.check else None
        if reason:
            raise OptionError(reason)
        return " ".join(choice for choice in self.choices if choice in lowered)

    def lines(self, value: str) -> list[str]:
        return [value]


class Text(Option[str]):
    """A string directive. The `check` callback returns an error message for an invalid value, or None."""

    def __init__(
        self, default: str = "", *, check: Callable[[str], str | None] | None = None, **rest: Any
    ) -> None:
        super().__init__(default, **rest)
        self.check = check

    def parse(self, args: list[str]) -> str:
        arg = _single(args)
        reason = self.check(arg) if self.check else None
        if reason:
            raise OptionError(reason)
        return arg


class FileName(Text):
    """The name or path of a file or directory."""

    def parse(self, args: list[str]) -> str:
        text = super().parse(args)
        if "\0" in text:
            raise OptionError("a file name can't contain a null byte")
        if max(map(len, text.encode(errors="surrogateescape").split(b"/"))) > _FILE_NAME_BYTES_MAX:
            raise OptionError("File name too long")
        return text


class File(FileName):
    """A path to load something from. Setting it again counts as a change, so that it is reloaded."""

    is_reference = True


class SecretFile(Text):
    """The path of a file that holds another directive's value: `NAME-file` for the directive `NAME`.

    It is immutable, because a client could otherwise read any file through CONFIG SET and CONFIG GET.
    """

    def __init__(self) -> None:
        super().__init__(immutable=True)

    def parse(self, args: list[str]) -> str:
        if args == [""]:
            # This is usually an unset shell variable, which must not leave the node unprotected.
            raise OptionError(f"{self.name} can't be empty")
        return super().parse(args)

    def lines(self, value: str) -> list[str]:
        return super().lines(value) if value else []


class TextList(Option[tuple[str, ...]]):
    """A directive with a list of strings, such as `bind`. `check` validates the whole list."""

    several = True

    def __init__(
        self,
        default: tuple[str, ...] = (),
        *,
        check: Callable[[tuple[str, ...]], str | None] | None = None,
        **rest: Any,
    ) -> None:
        super().__init__(default, **rest)
        self.check = check

    def parse(self, args: list[str]) -> tuple[str, ...]:
        value = () if args == [""] else tuple(args)
        reason = self.check(value) if self.check else None
        if reason:
            raise OptionError(reason)
        # A stray space gives an empty argument, which `bind` would take for all addresses.
        return tuple(filter(None, value))

    def show(self, value: tuple[str, ...]) -> str:
        return " ".join(value)

    def lines(self, value: tuple[str, ...]) -> list[str]:
        line = " ".join(map(quote, value))
        # A single argument is split again when it is read, so it needs a second level of quotes.
        return [quote(line) if len(value) == 1 and line != value[0] else line or '""']


class SavePoints(Option[tuple[tuple[int, int], ...]]):
    """The (seconds, changes) pairs of `save`. Several lines in a config file accumulate."""

    several = True

    def parse(self, args: list[str]) -> tuple[tuple[int, int], ...]:
        if args in ([], [""]):
            return ()
        if len(args) % 2 or not all(_INTEGER.fullmatch(arg) for arg in args):
            raise OptionError("Invalid save parameters")
        pairs = tuple((int(args[at]), int(args[at + 1])) for at in range(0, len(args), 2))
        if any(seconds < 1 or changes < 0 for seconds, changes in pairs):
            raise OptionError("Invalid save parameters")
        return pairs

    def add(
        self, present: tuple[tuple[int, int], ...] | None, args: list[str]
    ) -> tuple[tuple[int, int], ...]:
        if not args:
            return present or ()  # A bare `save` only removes the default save points.
        added = self.parse(args)
        return (present or ()) + added if added else ()

    def show(self, value: tuple[tuple[int, int], ...]) -> str:
        return " ".join(f"{seconds} {changes}" for seconds, changes in value)

    def lines(self, value: tuple[tuple[int, int], ...]) -> list[str]:
        return [f"{seconds} {changes}" for seconds, changes in value] or ['""']


class BufferLimit(NamedTuple):
    """The output buffer limits of a client class: hard, and soft for a duration. 0 means no limit."""

    hard_bytes: int
    soft_bytes: int
    soft_seconds: int


Limits = dict[str, BufferLimit]


class BufferLimits(Option[Limits]):
    """The value of client-output-buffer-limit. Each setting changes only the client classes that it names."""

    several = True
    _classes = {"normal": "normal", "slave": "slave", "replica": "slave", "pubsub": "pubsub"}

    def parse(self, args: list[str]) -> Limits:
        return self.add(None, args)

    def add(self, present: Limits | None, args: list[str]) -> Limits:
        if len(args) % 4:
            raise OptionError("Wrong number of arguments in buffer limit configuration.")
        limits = dict(self.default if present is None else present)
        for at in range(0, len(args), 4):
            kind = self._classes.get(args[at].lower())
            if kind is None:
                raise OptionError("Invalid client class specified in buffer limit configuration.")
            hard, soft = parse_memory(args[at + 1]), parse_memory(args[at + 2])
            if hard is None or soft is None or not re.fullmatch(r"\d{1,18}", args[at + 3]):
                raise OptionError(
                    "Error in hard, soft or soft_seconds setting in buffer limit configuration."
                )
            limits[kind] = BufferLimit(hard, soft, int(args[at + 3]))
        return limits

    def show(self, value: Limits) -> str:
        return " ".join(self.lines(value))

    def lines(self, value: Limits) -> list[str]:
        return [f"{kind} {hard} {soft} {seconds}" for kind, (hard, soft, seconds) in value.items()]


class Events(Option[str]):
    """The event classes of notify-keyspace-events, kept in Redis's canonical order."""

    _all = "g$lshzxetda"

    def parse(self, args: list[str]) -> str:
        arg = _single(args)
        if any(letter not in "Ag$lshzxeKEtmdnoca" for letter in arg):
            raise OptionError("Invalid event class character. Use 'Ag$lshzxeKEtmdnoca'.")
        given = set(arg) | (set(self._all) if "A" in arg else set())
        classes = "A" if given >= set(self._all) else "".join(x for x in self._all if x in given)
        return classes + "".join(x for x in "ocKEmn" if x in given)


class PrimaryAddress(Option[tuple[str, int] | None]):
    """The value of replicaof: the primary's host and port, or "no one"."""

    several = True

    def parse(self, args: list[str]) -> tuple[str, int] | None:
        if len(args) != 2:
            raise OptionError("wrong number of arguments")
        if [arg.lower() for arg in args] == ["no", "one"]:
            return None
        if not re.fullmatch(r"\d{1,5}", args[1]) or int(args[1]) > 65535:
            raise OptionError("Invalid master port")
        return args[0], int(args[1])

    def show(self, value: tuple[str, int] | None) -> str:
        return "" if value is None else f"{value[0]} {value[1]}"

    def lines(self, value: tuple[str, int] | None) -> list[str]:
        return [] if value is None else [f"{quote(value[0])} {value[1]}"]


class Lines(Option[tuple[tuple[str, ...], ...]]):
    """A repeatable directive, such as `include`, that is not visible to CONFIG GET or CONFIG SET.

    If `refusal` is set, the directive is unsupported and fails with that message, because ignoring it would
    mislead the operator.
    """

    several = True
    shown = False

    def __init__(self, args_min: int, args_max: int | None = None, *, refusal: str = "") -> None:
        super().__init__((), immutable=True)
        self.refusal = refusal
        self.args_min = args_min
        self.args_max = args_max

    def parse(self, args: list[str]) -> tuple[tuple[str, ...], ...]:
        return self.add((), args)

    def add(
        self, present: tuple[tuple[str, ...], ...] | None, args: list[str]
    ) -> tuple[tuple[str, ...], ...]:
        if len(args) < self.args_min or (self.args_max is not None and len(args) > self.args_max):
            raise OptionError("Bad directive or wrong number of arguments")
        if self.refusal:
            raise OptionError(self.refusal)
        return (*(present or ()), tuple(args))

    def lines(self, value: tuple[tuple[str, ...], ...]) -> list[str]:
        return [" ".join(quote(arg) for arg in args) for args in value]
