"""The names by which users select kinds of faults, as in ``--fault clock-jump``.

Several testing tools choose faults at random, and let users limit them to certain kinds: storms
(random faults in a cluster), the tests of data stores, and the tests of Raft libraries. The thing
that such a tool tests is called its *subject* here. A name means the same for all subjects, but
each offers only some of the names. `choose_faults` checks a user's selection against that offer.

Most names are those of a class, so ``clock-jump`` is a `kactors.faults.ClockJump`. The other names
stand for combinations of faults. In the descriptions, a *member* is one server of a replicated
system, such as etcd, and a *component* is a part of Kubernetes, such as the scheduler.
"""

import re
from collections.abc import Collection, Iterable, Mapping
from difflib import get_close_matches
from typing import Final

from kactors.errors import KactorsError

#: The description of each name, for users.
MEANINGS: Final[Mapping[str, str]] = {
    "crash": "A host loses power, and with it all unsynced writes, until it is restarted.",
    "bounce": "A host loses power, and starts again by itself.",
    "bounce-majority": "A majority of the members loses power at the same instant.",
    "bounce-all": "All members lose power at the same instant.",
    "rolling-bounce": "The hosts lose power one after the other.",
    "reboot": "The processes of a host end and start again; everything that they wrote is kept.",
    "kill": "The processes of a host get SIGKILL, and start again; all that they wrote is kept.",
    "pause": "A host freezes, with its network, as in the migration of a virtual machine.",
    "stop": "The processes of a host stop, while its kernel still accepts and buffers data.",
    "kill-actor": "One component fails, and its supervisor restarts it.",
    "stop-actor": "One component stays down for a while, and its host refuses its callers.",
    "kill-process": "The process of a container is killed.",
    "out-of-memory": "A container runs out of memory.",
    "cut": "The link between two hosts is cut.",
    "reset": "The TCP connections between two hosts are reset.",
    "flapping-link": "A link is cut and restored several times.",
    "isolate": "A host is cut off from all others.",
    "deaf": "A member receives nothing from the others, but they receive its messages.",
    "mute": "The others receive nothing from a member, but it receives their messages.",
    "partition": "The hosts form two groups that cannot reach each other.",
    "bridge": "The hosts form two groups, and one more host reaches both.",
    "ring": "Each host reaches only its neighbors.",
    "delay": "Messages take longer.",
    "loss": "A share of the messages is lost.",
    "duplicate": "A share of the messages arrives twice.",
    "reorder": "Messages overtake each other.",
    "throttle": "A link has little bandwidth.",
    "clog": "The messages of a link are held back, and delivered afterwards.",
    "swizzle-clog": "Several links are clogged one by one, and released in another order.",
    "drop": "Particular messages are lost.",
    "hold": "Particular messages are held back, and delivered afterwards.",
    "lost-answers": "The requests of a component are executed, but the responses are lost.",
    "late-writes": "The writes of a component arrive late.",
    "late-cache": "The watch cache of an API server lags behind etcd.",
    "late-informer": "A component restarts, and one of its watches lags behind the others.",
    "clock-jump": "The clock of a host jumps.",
    "clock-back": "The clock of a host jumps back.",
    "clock-drift": "The clock of a host runs too fast or too slowly.",
    "slow-disk": "A disk is slow.",
    "stalled-disk": "A disk hangs.",
    "disk-full": "A disk is full.",
    "volume-full": "The volume of a PVC is full.",
    "disk-read-error": "Reads from a disk fail.",
    "disk-write-error": "Writes to a disk fail.",
    "disk-sync-error": "Syncs of a disk fail.",
    "disk-error": "Writes or syncs fail, and the member is restarted afterwards.",
    "torn-write": "The power fails during a write, and leaves a part of it.",
    "lost-write": "A disk acknowledges writes that it does not keep.",
    "misdirected-write": "A disk writes to the wrong place.",
    "bit-rot": "A member restarts, and finds damaged data on its disk.",
    "lose-disk": "A host restarts with an empty disk.",
    "outage": "A large outage, such as that of all nodes, aimed at a step of the scenario.",
    "member-fault": "Processes stop; with the budget `beyond`, most masters may lose power.",
}

#: The fault that is chosen silently if a subject lacks the one that was named. Both are a power
#: loss, and a subject that has only one of them restarts every host in the end, so they are equal.
_SUBSTITUTES: Final = {"crash": "bounce", "bounce": "crash"}
#: The faults that an error suggests for ``kill``, and for names that other testing tools use.
_SUGGESTIONS: Final = {"kill": ("reboot", "bounce"), "power": ("bounce",), "restart": ("reboot",)}


class UnknownFault(KactorsError):
    """A subject has no fault of this name."""


def name_of(fault_class: type) -> str:
    """Return the name of a class of faults.

    Example:
        >>> from kactors.faults import ClockJump
        >>> name_of(ClockJump)
        'clock-jump'
    """
    return _with_hyphens(fault_class.__name__)


def _with_hyphens(name: str) -> str:
    """Convert ``ClockJump`` to ``clock-jump``."""
    return re.sub(r"(?<=[a-z])(?=[A-Z])", "-", name).lower()


def choose_faults(names: Iterable[str], offered: Collection[str], subject: str) -> tuple[str, ...]:
    """Return the names under which a subject offers the selected faults, each once.

    Args:
        names: the user's selection, which may contain names of classes.
        offered: the faults that the subject has.
        subject: the words for the subject in messages, such as "a store".

    Raises:
        UnknownFault: the subject lacks one of them.
    """
    chosen = []
    for given in names:
        name = given
        if name not in offered:
            name = _with_hyphens(name)
        if name not in offered:
            name = _SUBSTITUTES.get(name, name)
        if name not in offered:
            guesses = " or ".join(map(repr, _suggestions(name, offered)))
            hint = f" (did you mean {guesses}?)" if guesses else ""
            raise UnknownFault(
                f"{subject} has no fault {given!r}{hint}; it has {', '.join(offered) or 'none'}"
            )
        chosen.append(name)
    return tuple(dict.fromkeys(chosen))


def _suggestions(name: str, offered: Collection[str]) -> list[str]:
    """Return the offered faults that a user may have meant by a name that is not offered."""
    if name in _SUGGESTIONS:
        return [suggestion for suggestion in _SUGGESTIONS[name] if suggestion in offered]
    if name in MEANINGS:
        return []  # The name is spelled correctly, so a similar one would be a different fault.
    return get_close_matches(name, offered, n=1)
