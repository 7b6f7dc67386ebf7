"""The fingerprint of a state machine, which decides whether two replicas have the same state.

Snapshots with the same bytes are equal, and that is the usual case. But equal states can have
different snapshots: ``list(self.members)`` has the order of a set, and a pickle depends on which
objects are shared. They can also have different attributes, such as two layouts of one heap. So a
fingerprint has the canonical forms of both, and states differ only if both do. Only the attributes
that ``snapshot`` reads count, which leaves out caches and settings.

An upgrade may change the shape of the state. So states are compared only between machines of one
*version*, which is a hash of the code that gives the state its shape.
"""

import dis
import inspect
from collections.abc import Iterator
from functools import lru_cache
from itertools import pairwise
from types import CodeType, MemberDescriptorType
from typing import Any, Final

from kactors.replication.canonical import Canonicalizer, TooLargeError, digest, to_text
from kactors.wire import message

#: Part of each version; a release that changes canonical forms must raise it.
_FORMS_VERSION: Final = 1
_CONSTANTS_MAX: Final = 1 << 20


@message("replication.fingerprint")
class Fingerprint:
    """The canonical forms of a state as texts, or the hashes of these texts.

    Attributes:
        snapshot: the form of what ``snapshot`` returns.
        attributes: the form of the attributes that it reads; empty if they do not show the state.
    """

    snapshot: str
    attributes: str

    def matches(self, other: "Fingerprint") -> bool:
        """Return whether two states are equal."""
        return self.snapshot == other.snapshot or "" != self.attributes == other.attributes

    def hashed(self) -> "Fingerprint":
        """Return a short fingerprint, which matches the hashed forms of equal states."""
        snapshot, attributes = (
            text and digest(text.encode()).hex() for text in (self.snapshot, self.attributes)
        )
        return Fingerprint(snapshot, attributes)


def fingerprint(machine: Any, snapshot: object, values_max: int) -> Fingerprint | None:
    """Return the fingerprint of a machine and its snapshot; None if they are too large."""
    canonicalizer = Canonicalizer(values_max)
    try:
        attributes = _attributes(machine)
        form = {f".{name}": canonicalizer.form(value) for name, value in attributes.items()}
        text = to_text(form) if form and canonicalizer.complete else ""
        # A sequence that only the snapshot has, and that is as long as a set, may have its order.
        canonicalizer.unordered = set(canonicalizer.set_sizes)
        canonicalizer.values = 0
        return Fingerprint(to_text(canonicalizer.form(snapshot)), text)
    except TooLargeError, RecursionError:
        return None


def version_of(machine: Any, *methods: str) -> bytes:
    """Return a hash of ``state_version``, and of the code that shapes the state or is named."""
    kind: type = type(machine)
    code = [_describe(code) for code in _code_of(kind, "__init__", "snapshot", "restore", *methods)]
    parts = (_FORMS_VERSION, getattr(machine, "state_version", None), code)
    return digest(to_text(Canonicalizer(_CONSTANTS_MAX).form(parts)).encode())


def _describe(code: CodeType) -> object:
    constants = [value for value in code.co_consts if not isinstance(value, CodeType)]
    return code.co_code, code.co_names, constants


def _code_of(kind: type, *methods: str) -> Iterator[CodeType]:
    """Yield the code of some methods, and of all methods and properties that they name."""
    names = list(methods)
    for name in names:
        for base in kind.__mro__:
            member = vars(base).get(name)
            for wrapped in ("fget", "func", "__func__"):
                member = getattr(member, wrapped, member)
            codes = [inspect.unwrap(member).__code__] if inspect.isfunction(member) else []
            for code in codes:
                codes += [value for value in code.co_consts if isinstance(value, CodeType)]
                names += [other for other in code.co_names if other not in names]
                yield code


def _attributes(machine: Any) -> dict[str, object]:
    """Return the attributes that a machine's ``snapshot`` reads, as far as its code shows."""
    kind: type = type(machine)
    own = getattr(machine, "__dict__", {})
    names, reads_all = _names_read(kind)
    return {
        name: getattr(machine, name)
        for name in (*names, *(own if reads_all else ()))
        if name in own or (_is_data(kind, name) and hasattr(machine, name))
    }


def _is_data(kind: type, name: str) -> bool:
    """Return whether a class has a slot or a plain value with this name."""
    for base in kind.__mro__:
        if name in vars(base) and not name.startswith("__"):
            member = vars(base)[name]
            return isinstance(member, MemberDescriptorType) or not hasattr(member, "__get__")
    return False


@lru_cache(maxsize=64)
def _names_read(kind: type) -> tuple[tuple[str, ...], bool]:
    """Return the names that ``snapshot`` may read, and whether it may read any attribute."""
    codes = list(_code_of(kind, "snapshot"))
    names = [name for code in codes for name in code.co_names]
    reads_all = not codes or "__dict__" in names or any(map(_passes_self_on, codes))
    if reads_all:
        names += [name for base in kind.__mro__ for name in getattr(base, "__slots__", ())]
    return tuple(dict.fromkeys(names)), reads_all


def _passes_self_on(code: CodeType) -> bool:
    """Return whether code uses ``self`` as a whole, as ``asdict(self)`` does."""
    for load, use in pairwise(dis.get_instructions(code)):
        if load.opname.startswith(("LOAD_FAST", "LOAD_DEREF")):
            # One instruction may load two variables.
            names = list(load.argval) if isinstance(load.argval, tuple) else [load.argval]
            if "self" in (names[:-1] if use.opname.endswith(("_ATTR", "_METHOD")) else names):
                return True
    return False
