"""The matching of ``--accept``, ``--accept-warning`` and Raft's ``--known``."""

from collections.abc import Mapping, Sequence
from difflib import get_close_matches
from shlex import quote

#: The name of a workload, which is empty for any, and a cause.
Scope = tuple[str, str]


def parse_scope(text: str, causes: Sequence[str], error: type[Exception]) -> Scope:
    """Return the scope of ``[NAME:]CAUSE``; raise ``error`` if there is no such cause."""
    name, _, cause = map(str.strip, text.rpartition(":"))
    if cause not in causes:
        raise error(
            f"--accept {text}: there is no cause {cause!r}; give one of "
            f"{', '.join(get_close_matches(cause, causes) or causes)}, or accept a warning with "
            "--accept-warning"
        )
    return name, cause


def accepted_scopes(findings: set[Scope], scopes: dict[str, Scope]) -> tuple[set[Scope], list[str]]:
    """Return the findings that ``--accept`` accepts, and a warning about each unused text."""
    matches = {text: {f for f in findings if s in {f, ("", f[1])}} for text, s in scopes.items()}
    return set[Scope]().union(*matches.values()), unmatched("--accept", matches, "finding")


def accepted_warnings(warnings: Sequence[str], texts: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return the warnings that ``--accept-warning`` accepts, and one about each unused text."""
    matches = {text: [w for w in warnings if text.strip() and has_text(w, text)] for text in texts}
    accepted = [w for w in warnings if any(w in matched for matched in matches.values())]
    return accepted, unmatched("--accept-warning", matches, "warning")


def has_text(message: str, text: str) -> bool:
    """Return whether a message contains a text in any case, however a terminal has wrapped it."""
    return " ".join(text.casefold().split()) in " ".join(message.casefold().split())


def unmatched(option: str, matches: Mapping[str, object], noun: str) -> list[str]:
    """Return a warning for each value of an option that has no matches."""
    return [f"{option} {quote(text)} matches no {noun}" for text in matches if not matches[text]]
