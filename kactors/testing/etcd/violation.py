"""The properties of the store, and their violations."""

from enum import StrEnum

import attrs


def shown(value: object) -> str:
    """Return a message as Python code, without default values."""
    cls = type(value)
    if attrs.has(cls):
        fields = [
            (field.name, getattr(value, field.name))
            for field in attrs.fields(cls)
            if getattr(value, field.name) != field.default
        ]
    elif isinstance(value, tuple) and hasattr(value, "_asdict"):
        fields = list(value._asdict().items())
    elif isinstance(value, (list, tuple)):
        items = ", ".join(map(shown, value))
        if isinstance(value, list):
            return f"[{items}]"
        return f"({items},)" if len(value) == 1 else f"({items})"
    else:
        return repr(value)
    return f"{cls.__name__}({', '.join(f'{name}={shown(part)}' for name, part in fields)})"


class Promise(StrEnum):
    """The properties of the store; the values are readable descriptions."""

    ONE_LOG = "every member applies the same entry at an index"
    EXACTLY_ONCE = "a member applies every entry once and in order"
    ONE_STATE = "every member has the state that the log says"
    ANSWER = "an answer is true at the revision that it names"
    ACKNOWLEDGED = "what was acknowledged happened, once"
    REAL_TIME = "nothing is older than what had been answered before it was asked"
    LINEARIZABLE = "one order of the operations explains every answer"
    WATCH = "a watch tells everything, once, in order"
    LEASE_EARLY = "a lease does not end before its time"
    LEASE_LATE = "a lease ends when nobody keeps it alive"
    PROGRESS = "when nothing is broken any more, everything goes on"
    NO_BUG = "no assertion fails, and no member ends without a reason"


@attrs.frozen
class Violation:
    """A violated property.

    Attributes:
        text: a description in whole sentences.
        detail: the kind of violation, if the property has several; part of the signature.
    """

    promise: Promise
    text: str
    detail: str = ""

    @property
    def invariant(self) -> str:
        """The violated property, under the name that other harnesses use."""
        return self.promise

    @property
    def signature(self) -> tuple[str, str]:
        """The signature that shrunk schedules must keep."""
        return (self.promise.name, self.detail)

    def __str__(self) -> str:
        return f"{self.text} Violated: {self.promise}."
