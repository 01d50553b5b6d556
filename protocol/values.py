"""Decorators like `dataclass`, which cost little when a module is imported.

A node defines over 400 such classes, and dataclass() took a quarter of its startup time. It now runs only
when a class first needs one of the methods that it generates.
"""

from __future__ import annotations

from copy import copy
from dataclasses import MISSING, Field, dataclass, field, fields, is_dataclass
from typing import Any, TypeVar, cast, dataclass_transform

T = TypeVar("T")

_OPTION_OF_METHOD = {"__init__": "init", "__repr__": "repr", "__eq__": "eq", "__hash__": "unsafe_hash"}
_NO_METHODS = dict.fromkeys(_OPTION_OF_METHOD.values(), False)
_DESCRIPTIONS = ("__dataclass_fields__", "__dataclass_params__", "__match_args__", "__replace__")


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def value(cls: type[T]) -> type[T]:
    """Like `dataclass(frozen=True, slots=True)`, but only the type checker enforces immutability, so
    instances are created four times as fast.
    """
    return _with_slots(cls, {})


@dataclass_transform(field_specifiers=(field,))
def mutable(cls: type[T]) -> type[T]:
    """Like `dataclass(slots=True)`."""
    return _with_slots(cls, {"__hash__": None})


@dataclass_transform(eq_default=False)
def component(cls: type[T]) -> type[T]:
    """Like `dataclass(eq=False, repr=False)` without defaults, for an object whose fields are its
    collaborators. A node builds it once, so generating a constructor would not pay.
    """
    names = tuple(cls.__annotations__)

    def init(self: Any, *positional: object, **named: object) -> None:
        rest = [named[name] for name in names[len(positional) :]]
        for name, each in zip(names, (*positional, *rest), strict=True):
            setattr(self, name, each)
        if hasattr(self, "__post_init__"):
            self.__post_init__()

    setattr(cls, "__init__", init)  # noqa: B010 - mypy refuses the assignment
    return cls


def _with_slots(cls: type[T], fixed: dict[str, None]) -> type[T]:
    own = {name: each for name, each in vars(cls).items() if name not in ("__dict__", "__weakref__")}
    names = tuple(name for name, kind in cls.__annotations__.items() if not kind.startswith("ClassVar"))
    defaults = {name: own.pop(name, MISSING) for name in names}
    generated = {name: _Generated(name, defaults) for name in (*_OPTION_OF_METHOD, *_DESCRIPTIONS)}
    slots = tuple(name for name in names if not any(hasattr(base, name) for base in cls.__bases__))
    namespace = generated | fixed | own | {"__slots__": slots, "__qualname__": cls.__qualname__}
    return cast("type[T]", type(cls.__name__, cls.__bases__, namespace))


class _Generated:
    """A class attribute that replaces itself with the one that dataclass() makes for the same fields."""

    __slots__ = ("_defaults", "_name", "_owner")

    def __init__(self, name: str, defaults: dict[str, Any]) -> None:
        self._name, self._defaults = name, defaults

    def __set_name__(self, owner: type[Any], _name: str) -> None:
        self._owner = owner

    def __get__(self, instance: object, owner: type[Any]) -> Any:
        cls, name = self._owner, self._name
        inherited = (each for base in cls.__bases__ if is_dataclass(base) for each in fields(base))
        declared: dict[str, Any] = {each.name: each for each in inherited} | self._defaults
        copies = {key: copy(each) if isinstance(each, Field) else each for key, each in declared.items()}
        namespace = {key: each for key, each in copies.items() if each is not MISSING}
        namespace |= {"__annotations__": dict.fromkeys(declared, Any), "__doc__": cls.__name__}
        if hasattr(cls, "__post_init__"):
            namespace["__post_init__"] = cls.__post_init__
        options = _NO_METHODS | ({_OPTION_OF_METHOD[name]: True} if name in _OPTION_OF_METHOD else {})
        model = vars(dataclass(slots=True, **options)(type(cls.__name__, (), namespace)))
        for each in (name, *_DESCRIPTIONS):
            setattr(cls, each, model[each])
        return model[name].__get__(instance, owner) if callable(model[name]) else model[name]
