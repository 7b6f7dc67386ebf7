"""Random streams identified by keys, so that each consumer has its own.

A stream is named by the world's seed and a key such as ``("delay", "a", "b")``. Consumers never
share a stream, so an additional random number in one place, or a missing fault in a schedule, does
not change any other random number of the run. Shrinking schedules depends on that: see `docs/adr/`
on keyed randomness.
"""

import hashlib
import math
import random  # noqa: TID251 - the one door through which chance enters
from typing import Any, Final, cast

#: The size of the first block of a `BlockStream`, and of the later ones.
_FIRST_BLOCK: Final = 16
_BLOCK: Final = 64
#: The number of draws after which a small stream keeps its generator.
_KEPT_AFTER: Final = 16
#: A stream with more draws than this keeps its generator.
_FEW: Final = 1024


class Random(random.Random):
    """A random stream: a `random.Random` with additional methods for simulations."""

    def below(self, bound: int) -> int:
        """Return a random integer in ``[0, bound)``.

        Raises:
            ValueError: ``bound`` is not positive.
        """
        if bound <= 0:
            raise ValueError(f"the range from 0 to below {bound} is empty")
        # What `randrange` does, written out: it would call two more functions.
        getrandbits, bits = self.getrandbits, bound.bit_length()
        drawn = getrandbits(bits)
        while drawn >= bound:
            drawn = getrandbits(bits)
        return drawn

    def chance(self, probability: float) -> bool:
        """Return True with the given probability; always consumes one random number."""
        return self.random() < probability

    def exponential(self, mean: float) -> float:
        """Return a number from the exponential distribution with the given mean."""
        return -mean * math.log(1.0 - self.random())


def derive_seed(seed: int, *key: str | int) -> int:
    """Hash ``seed`` and ``key`` to 64 bits, with the same result in every process and release."""
    text = str(seed)
    for part in key:
        text += f"\x1f{type(part).__name__}:{part}"
    return int.from_bytes(hashlib.blake2b(text.encode(), digest_size=8).digest(), "big")


def stream(seed: int, *key: str | int) -> Random:
    """Return the random stream for ``seed`` and ``key``, from its beginning.

    Example:
        >>> stream(1, "link", "a").random() == stream(1, "link", "a").random()
        True
        >>> stream(1, "link", "a").random() == stream(1, "link", "b").random()
        False
    """
    return Random(derive_seed(seed, *key))


class _SmallRandom:
    """Equivalent to a `Random` with the same seed, but uses less memory for few numbers.

    Most consumers draw only a few random numbers, and the state of a generator takes 2.5 kB. So it
    is created again for each of the first `_KEPT_AFTER` draws, and stored afterwards.
    """

    _generator: Random | None = None

    def __init__(self, seed: int) -> None:
        self._seed = seed
        self._draws = 0
        self._words = 0  # of 32 bits, that were drawn

    @property  # type: ignore[misc]  # `isinstance` looks here, too
    def __class__(self) -> type:
        return Random

    def _next(self, words: int) -> Random:
        """Return a generator at the current position, before ``words`` are drawn from it."""
        if self._generator is not None:  # the caller has stored a method from before that
            return self._generator
        generator = Random(self._seed)
        if self._words:
            generator.getrandbits(32 * self._words)
        self._words += words
        self._draws += 1
        if self._draws >= _KEPT_AFTER:
            self._bind_generator(generator)
        return generator

    def _bind_generator(self, generator: Random) -> None:
        self._generator = generator
        self.random = generator.random  # type: ignore[method-assign]
        self.getrandbits = generator.getrandbits  # type: ignore[method-assign, assignment]

    def random(self) -> float:
        return self._next(2).random()

    def getrandbits(self, count: int) -> int:
        return self._next(-(-count // 32)).getrandbits(count)

    def __getattr__(self, name: str) -> Any:
        """Return another attribute of the generator, which is stored from now on."""
        if name.startswith("__"):
            raise AttributeError(name)
        if self._generator is None:
            self._bind_generator(self._next(0))
        return getattr(self._generator, name)

    def __reduce_ex__(self, _protocol: object) -> tuple[Any, ...]:
        return Random, (0,), self.getstate()


# What `random.Random` computes of these two draws, it computes here, too.
for _name in ("_randbelow", "randrange", "randint", "choice", "shuffle", "uniform"):
    setattr(_SmallRandom, _name, getattr(Random, _name))
for _name in ("below", "chance", "exponential"):
    setattr(_SmallRandom, _name, getattr(Random, _name))


def small_stream(seed: int, *key: str | int) -> Random:
    """Return the same stream as `stream`, for long-lived consumers that draw few numbers."""
    return cast("Random", _SmallRandom(derive_seed(seed, *key)))


class BlockStream:
    """Equivalent to a `stream` with the same key, but returns numbers in blocks.

    The state of a generator takes 2.5 kB, which is too much where there is a stream for each kind
    of message on each link. So the generator is created again for each of the first blocks.
    """

    __slots__ = ("_drawn", "_generator", "_seed")

    def __init__(self, seed: int, *key: str | int) -> None:
        self._seed = derive_seed(seed, *key)
        self._drawn = 0
        self._generator: Random | None = None

    def block(self) -> list[float]:
        """Return the next random numbers in ``[0, 1)``, in blocks of increasing size."""
        generator = self._generator
        if generator is None:
            generator = Random(self._seed)
            if self._drawn:
                generator.getrandbits(64 * self._drawn)  # as many as those numbers took
            if self._drawn >= _FEW:
                self._generator = generator
        count = _BLOCK if self._drawn else _FIRST_BLOCK
        self._drawn += count
        draw = generator.random
        return [draw() for _ in range(count)]
