"""The further spellings of ``--accept`` that the check of a release understands."""

from collections.abc import Callable
from difflib import get_close_matches
from typing import Final

import attrs

from kactors.api.meta import name_of
from kactors.evidence.acceptance import Acceptance, Kind, Rule, WarningText
from kactors.evidence.notice import Notice
from kactors.resilience.inputs.release import Release
from kactors.resilience.terms import DRAIN_ALL, Cause
from kactors.scenario.errors import InvalidScenario

_CAUSES: Final = tuple(map(str, Cause))
#: Users' values of ``--accept-warning`` may have any of these names for that event.
_DRAIN_ALL_NAMES: Final = ("drain-all", DRAIN_ALL, "the upgrade")


@attrs.frozen(kw_only=True)
class _CauseRule(Rule):
    """``[NAME:]CAUSE``; the label is empty if it stands for all workloads."""

    label: str
    cause: str
    noun = "finding"

    def matches(self, notice: Notice, kind: Kind) -> bool:
        is_cause = kind == "finding" and notice.code == self.cause
        return is_cause and self.label in {"", notice.fields["workload"]}


@attrs.frozen(kw_only=True)
class _AnySpelling(Rule):
    """A rule that still accepts a warning when a new variable has one of its words as a value."""

    rule: Rule
    mask: Callable[[str], str]
    noun: str

    def matches(self, notice: Notice, kind: Kind) -> bool:
        versions = (notice, notice.masked(self.mask)) if kind == "warning" else (notice,)
        return any(
            self.rule.matches(version.reworded(version.replace("drain-all", name)), kind)
            for version in versions
            for name in _DRAIN_ALL_NAMES
        )


def for_release(acceptance: Acceptance, release: Release, mask: Callable[[str], str]) -> Acceptance:
    """Return an acceptance that knows the names in a release, and the masked form of warnings.

    Raises:
        InvalidScenario: an ``--accept`` has a misspelt cause or workload.
    """
    rules = []
    for rule in acceptance.rules:
        try:
            alias = _cause_rule(rule, release)
        except InvalidScenario as problem:
            if rule.origin == "--accept":
                raise InvalidScenario(f"--accept {rule.value}: {problem}") from None
            alias = None  # a file also has the entries of other releases and commands
        rules.append(
            alias or _AnySpelling(rule.value, rule.origin, rule=rule, mask=mask, noun=rule.noun)
        )
    return Acceptance(tuple(rules))


def _cause_rule(rule: Rule, release: Release) -> Rule | None:
    """Return the rule for ``[NAME:]CAUSE``; None for an id, a pattern, or the code of a warning."""
    name, _, cause = map(str.strip, rule.value.rpartition(":"))
    labels = [workload.label for workload in release.workloads]
    is_id = ":" in name or (name in _CAUSES and (cause in labels or name not in labels))
    if is_id or "*" in rule.value or isinstance(rule, WarningText):
        return None
    if cause not in _CAUSES:
        similar = get_close_matches(cause, _CAUSES, cutoff=0.8)
        is_workload = any(f"-{label}".endswith((f"-{name}", f"/{name}")) for label in labels)
        if is_workload or (similar and not name):
            choices = ", ".join(similar or _CAUSES)
            raise InvalidScenario(f"there is no cause {cause!r}; give one of {choices}, or an id")
        return None
    try:
        label = release.workload(name).label if name else ""
    except InvalidScenario:
        objects = release.objects + release.left_out
        if cause in map(name_of, objects):  # the id of a warning ends with this name
            return None
        is_object = any(name == f"{obj['kind']}/{name_of(obj)}" for obj in objects)
        is_of_old_release = cause in {Cause.LOST_DATA, Cause.REFUSED, Cause.SERVICE_GONE}
        if not is_object and not (is_of_old_release and "/" in name):
            raise
        label = name
    return _CauseRule(rule.value, rule.origin, label=label, cause=cause)
