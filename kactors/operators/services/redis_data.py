"""A Redis database: keys with typed values and expiry times."""

from collections import Counter
from collections.abc import Callable
from typing import Any, Final

from kactors.operators.services.resp import CommandError

_WRONG: Final = "WRONGTYPE Operation against a key holding the wrong kind of value"


class Database:
    """Keys and their values.

    Args:
        now: returns the time in seconds.

    Attributes:
        values: bytes, dicts (hashes), lists, and sets; a key without a value is not there.
        versions: the number of changes of each key, for ``WATCH``.
    """

    def __init__(self, now: Callable[[], float]) -> None:
        self.values: dict[bytes, Any] = {}
        self.versions: Counter[bytes] = Counter()
        self._now = now
        self._ends: dict[bytes, float] = {}

    def get[T](self, key: bytes, kind: type[T]) -> T | None:
        """Return a value; None if it does not exist.

        Raises:
            CommandError: the value has another type.
        """
        if key in self._ends and self._ends[key] <= self._now():
            self.delete(key)
        value = self.values.get(key)
        if value is not None and not isinstance(value, kind):
            raise CommandError(_WRONG)
        return value

    def change[T](self, key: bytes, kind: type[T]) -> T:
        """Return a value to change in place; create an empty one if it does not exist."""
        value = self.get(key, kind)
        if value is None:
            value = self.values[key] = kind()
        self.versions[key] += 1
        return value

    def put(self, key: bytes, value: Any, seconds: float | None = None) -> None:
        """Set a value and its expiry."""
        self.values[key] = value
        self.expire(key, seconds)

    def drop_empty(self, key: bytes) -> None:
        """Delete a key whose value is empty."""
        if not self.values.get(key, True):
            self.delete(key)

    def delete(self, key: bytes) -> bool:
        """Delete a key; return whether it existed."""
        self._ends.pop(key, None)
        self.versions[key] += 1
        return self.values.pop(key, None) is not None

    def has(self, key: bytes) -> bool:
        """Return whether a key exists."""
        return self.get(key, object) is not None

    def present(self) -> list[bytes]:
        """Return all keys in the order of their creation."""
        return [key for key in tuple(self.values) if self.has(key)]

    def expire(self, key: bytes, seconds: float | None) -> None:
        """Set the expiry of a key; None removes it."""
        self._ends.pop(key, None)
        if seconds is not None:
            self._ends[key] = self._now() + seconds
        self.versions[key] += 1

    def left(self, key: bytes) -> float | None:
        """Return the seconds until a key expires; None if it does not."""
        return self._ends[key] - self._now() if key in self._ends else None
