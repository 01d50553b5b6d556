"""Random value generators on a seeded `random.Random`, named after Hypothesis's strategies.

Hypothesis itself is a poor fit. It revisits inputs (only 3,300 of 25,000 generated sorted set commands were
distinct), and generating them took longer than serving them. These tests need many different requests, and
shrink a failing run by leaving commands out.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Sequence
from random import Random
from typing import Any


class Draws[D]:
    """A generator of random test values, like a Hypothesis strategy: `draw(rng)` returns one value."""

    __slots__ = ("draw",)

    def __init__(self, draw: Callable[[Random], D]) -> None:
        self.draw = draw

    def map[U](self, function: Callable[[D], U]) -> Draws[U]:
        """Returns a generator that applies a function to each drawn value."""
        draw = self.draw
        return Draws(lambda rng: function(draw(rng)))

    def flatmap[U](self, function: Callable[[D], Draws[U]]) -> Draws[U]:
        """Returns a generator that draws a value, passes it to `function` to get a second generator, and
        draws the result from that one.
        """
        draw = self.draw
        return Draws(lambda rng: function(draw(rng)).draw(rng))

    def __or__(self, other: Draws[D]) -> Draws[D]:
        return one_of(self, other)


def just[T](value: T) -> Draws[T]:
    """Always generates `value`."""
    return Draws(lambda _rng: value)


def sampled_from[T](values: Sequence[T]) -> Draws[T]:
    """Generates one of the values. Repeat a value to make it more likely."""
    chosen = list(values)
    return Draws(lambda rng: chosen[int(rng.random() * len(chosen))])


def one_of[T](*each: Draws[T]) -> Draws[T]:
    """Draws from one of the generators. Repeat a generator to make it more likely."""
    return Draws(lambda rng: each[int(rng.random() * len(each))].draw(rng))


def integers(least: int, most: int) -> Draws[int]:
    """Generates an integer in an inclusive range, with extra weight on the two bounds."""
    return Draws(lambda rng: rng.choice((least, most)) if rng.random() < 0.05 else rng.randint(least, most))


def floats(least: float = -1e38, most: float = 1e38, *, width: int = 64) -> Draws[float]:
    """Generates floats of many magnitudes, including whole numbers."""

    def draw(rng: Random) -> float:
        value = rng.uniform(least, most)
        if rng.random() < 0.3:
            value *= 10.0 ** -rng.randrange(12)
        if rng.random() < 0.2:
            value = float(round(value))
        return float(struct.unpack("<f", struct.pack("<f", value))[0]) if width == 32 else value

    return Draws(draw)


def booleans() -> Draws[bool]:
    return Draws(lambda rng: rng.random() < 0.5)


def binary(*, max_size: int) -> Draws[bytes]:
    """Generates a random byte string of at most `max_size` bytes."""
    return Draws(lambda rng: rng.randbytes(int(rng.random() * (max_size + 1))))


def lists[T](of: Draws[T], *, min_size: int = 0, max_size: int) -> Draws[list[T]]:
    """Generates a list whose length is uniform between `min_size` and `max_size`."""
    draw, sizes = of.draw, max_size + 1 - min_size
    return Draws(lambda rng: [draw(rng) for _ in range(min_size + int(rng.random() * sizes))])


def tuples(*each: Draws[Any]) -> Draws[tuple[Any, ...]]:
    """Generates a tuple with one value from each generator."""
    draws = tuple(one.draw for one in each)
    return Draws(lambda rng: tuple([draw(rng) for draw in draws]))


def builds[T](function: Callable[..., T], *each: Draws[Any]) -> Draws[T]:
    """Returns a generator whose values are the results of calling `function` with one random value from each
    given generator.
    """
    return tuples(*each).map(lambda parts: function(*parts))
