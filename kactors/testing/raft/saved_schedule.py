"""Reads the schedule of a saved failure, in the spelling of any release."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

import attrs
import cattrs

from kactors.checking.raft_violations import Violation
from kactors.search.cpu_limit import endless_loops_end
from kactors.testing.raft.schedules.schedule import Kind, Schedule
from kactors.testing.raft.subject import RaftSubject

#: The names of faults in files up to 0.4, where a crash is not a power loss. The other names differ
#: from today's only by having spaces for hyphens.
_KINDS_UP_TO_0_4: Final = {
    "crash": Kind.REBOOT,
    "power loss": Kind.LONG_BOUNCE,
    "crash at step": Kind.BOUNCE_AT_STEP,
    "wipe": Kind.LOSE_DISK,
    "drift": Kind.CLOCK_DRIFT,
    "rush": Kind.CLOCK_JUMP,
    "stall disk": Kind.STALLED_DISK,
    "cut link": Kind.CUT,
    "swizzle": Kind.SWIZZLE_CLOG,
    "hold": Kind.CLOG,
    "lossy": Kind.LOSS,
    "echo": Kind.DUPLICATE,
    "corruption": Kind.BIT_ROT,
}


def saved_kind(value: str) -> Kind:
    """Return the kind of fault that a file names."""
    return _KINDS_UP_TO_0_4.get(value) or Kind(str(value).replace(" ", "-"))


def schedule_without_texts(**fields: Any) -> Schedule:
    """Return the schedule in the file of a mutant or a `Subject`, for `search.plain_values`.

    Such a file does not name the Raft whose run could show the ids of known texts.
    """
    fields.pop("known", None)
    return Schedule(**fields)


def read_schedule(fields: Mapping[str, Any], subject: RaftSubject, signature: str) -> Schedule:
    """Return the schedule of a saved failure.

    Args:
        fields: the schedule as plain values.
        subject: the implementation that is to run it.
        signature: that of the saved failure.
    """
    converter = cattrs.Converter(detailed_validation=False, forbid_extra_keys=True)
    converter.register_structure_hook(Kind, lambda name, _: saved_kind(name))
    fields = dict(fields)
    known = converter.structure(fields.pop("known", ()), tuple[str, ...])
    schedule = converter.structure(fields, Schedule)
    return _with_ids_of(known, schedule, subject, signature) if known else schedule


def _with_ids_of(
    texts: Sequence[str], schedule: Schedule, subject: RaftSubject, signature: str
) -> Schedule:
    """Return a schedule that accepts the findings which a file up to 0.4 names by parts of texts.

    The saved failure may come after them, and only a run shows their ids.
    """
    while True:
        with endless_loops_end(subject.limit_s):
            outcome = subject.run(schedule)
        violation = outcome.violation
        if violation is None or subject.signature(outcome) == signature:
            return schedule
        if violation.finding.id in schedule.accepted or not _has_any(violation, texts):
            return schedule
        schedule = attrs.evolve(schedule, accepted=(*schedule.accepted, violation.finding.id))


def _has_any(violation: Violation, texts: Sequence[str]) -> bool:
    """Return whether a text is in the rule, or in the place or the message of the exception."""
    summary = f"{violation.invariant}: {violation.place}"
    if violation.is_exception:
        summary += f" {violation.text}"
    return any(" ".join(text.casefold().split()) in summary.casefold() for text in texts)
