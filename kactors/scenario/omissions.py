"""The parts of an input that a run leaves out, and whether a pass can depend on them."""

from kactors.evidence.notice import Notice


class Harmless(str):
    """The description of a part that is left out without a loss to the test.

    It concerns only the tools of another cluster, or its absence makes a fault wider or harsher.
    """

    __slots__ = ()


def prefixed(prefix: str, part: str) -> str:
    """Return the description of a part after a prefix and a colon; `Harmless` if the part is."""
    return type(part)(f"{prefix}: {part}")


def notice_of(part: str, text: str, *, of: str) -> Notice:
    """Return the notice for a part that is left out: a gap, unless the part is `Harmless`."""
    case = "tuning" if isinstance(part, Harmless) else ""
    return Notice("ignored-input", text, case=case, input=part, of=of)
