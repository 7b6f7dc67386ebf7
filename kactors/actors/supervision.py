"""Supervision: restarts failed actors, and gives up when they fail too often.

The strategy is one-for-one: the failure of one actor does not affect its siblings. As in Erlang's
supervisors, *intensity* restarts within a *period* are allowed; one more makes the parent fail.
"""

import math
from collections.abc import Callable
from enum import Enum
from typing import Any, Final

import attrs

from kactors.actors.errors import PolicyError
from kactors.interpreter import classes
from kactors.runtime import Random

Validator = Callable[[Any, Any, Any], None]


def at_least(least: float) -> Validator:
    """Return a validator for finite numbers of at least ``least``."""

    def validate_field(instance: object, field: Any, value: Any) -> None:
        if not (isinstance(value, (int, float)) and least <= value < math.inf):
            wanted = "a finite number" if value == math.inf else f"a number of at least {least}"
            raise _invalid_field_error(instance, field, value, wanted)

    return validate_field


def above(bound: float) -> Validator:
    """Return a validator for numbers above ``bound``."""

    def validate_field(instance: object, field: Any, value: Any) -> None:
        if not (isinstance(value, (int, float)) and value > bound):
            raise _invalid_field_error(instance, field, value, f"a number above {bound}")

    return validate_field


def share(instance: object, field: Any, value: Any) -> None:
    """Validate that a number is between 0 and 1."""
    if not (isinstance(value, (int, float)) and 0 <= value <= 1):
        raise _invalid_field_error(instance, field, value, "a number from 0 to 1")


def _invalid_field_error(instance: object, field: Any, value: Any, wanted: str) -> PolicyError:
    return PolicyError(f"{type(instance).__name__}.{field.name} is {value!r}: give {wanted}")


DOUBLINGS_MAX: Final = 60


class RestartCondition(Enum):
    """The conditions under which an actor is restarted."""

    PERMANENT = "permanent"
    """Restart after every end, even a regular stop."""

    TRANSIENT = "transient"
    """Restart after a failure, but not after a regular stop."""

    TEMPORARY = "temporary"
    """Never; its failure is noted and goes no further."""

    def after(self, *, failed: bool) -> bool:
        """Return whether an actor that has ended in this way is restarted."""
        return self is RestartCondition.PERMANENT or (self is RestartCondition.TRANSIENT and failed)


@classes.frozen
class RestartPolicy:
    """The policy by which a supervisor restarts one actor.

    By default an actor is restarted after a failure, but not after a regular stop. If it needs more
    than ``intensity`` restarts within ``period``, the supervisor gives up: the actor's parent
    fails, or its host goes down if it has no parent. During the pause before a restart, requests
    get `NotRunningError`.

    Attributes:
        restart: the kinds of ends after which the actor is restarted.
        intensity: the number of restarts that it tolerates within ``period``.
        period: seconds of the host's monotonic clock.
        backoff: the pause before the first restart in seconds; doubles with each further one.
        backoff_max: the longest pause in seconds.
        jitter: the share by which a pause may be longer or shorter.
        start_seconds: draws the time that each start takes, also with the host. Meanwhile the
            actor refuses its callers, like a process that does not listen yet.
        listens_after: the share of that time after which callers wait instead of being refused.

    Raises:
        PolicyError: a number is out of range.
    """

    restart: RestartCondition = attrs.field(
        default=RestartCondition.TRANSIENT, converter=RestartCondition
    )
    intensity: int = attrs.field(default=5, validator=at_least(0))
    period: float = attrs.field(default=60.0, validator=above(0))
    backoff: float = attrs.field(default=0.1, validator=at_least(0))
    backoff_max: float = attrs.field(default=10.0, validator=at_least(0))
    jitter: float = attrs.field(default=0.2, validator=share)
    start_seconds: Callable[[Random], float] | None = attrs.field(
        default=None, kw_only=True, repr=False
    )
    listens_after: float = attrs.field(default=1.0, validator=share, kw_only=True, repr=False)


class RestartHistory:
    """The recent restarts of one actor, which decide its next back-off."""

    def __init__(self, policy: RestartPolicy, random: Random) -> None:
        self.policy = policy
        self._random = random
        self._times: list[float] = []  # at most as many as the policy allows

    def allows(self, now: float) -> bool:
        """Return whether the policy tolerates one more restart at ``now``."""
        while self._times and self._times[0] <= now - self.policy.period:
            del self._times[0]
        return len(self._times) < self.policy.intensity

    def note(self, now: float) -> float | None:
        """Record an end at ``now``; return the pause before the restart, or None to give up.

        Args:
            now: seconds of the host's monotonic clock.
        """
        policy = self.policy
        if not self.allows(now):
            return None
        doublings = min(len(self._times), DOUBLINGS_MAX)
        pause = min(policy.backoff_max, policy.backoff * 2.0**doublings)
        self._times.append(now)
        return pause * (1.0 + policy.jitter * (2.0 * self._random.random() - 1.0))
