"""The kinds of faults that a user has named, and the gaps for those that a test has not got."""

from collections.abc import Collection, Iterable
from typing import Final

from kactors.evidence.notice import Notice

#: Programs always come back after a crash, so either name is served by the other.
_SAME_AS: Final = {"crash": "bounce"}


def missing_kinds(named: Iterable[str], started: Collection[str]) -> list[str]:
    """Return the names of faults of which none has started.

    Example:
        >>> missing_kinds(["kill", "crash", "cut", "bounce"], {"cut"})
        ['kill', 'crash']
    """
    seen, missing = {_SAME_AS.get(name, name) for name in started}, []
    for name in named:
        if (kind := _SAME_AS.get(name, name)) not in seen:
            seen.add(kind)
            missing.append(name)
    return missing


def never_started(name: str, reason: str) -> Notice:
    """Return the gap for a kind of fault; the reason ends with what to change."""
    return Notice("fault-never-started", f"the test got no fault `{name}`: {reason}", fault=name)
