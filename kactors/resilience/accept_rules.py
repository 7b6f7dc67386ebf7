"""The further spellings of ``--accept`` that the check of a release understands."""

from collections.abc import Callable
from contextlib import suppress
from typing import Final

import attrs

from kactors.evidence.acceptance import Acceptance, Kind, Rule, WarningText
from kactors.evidence.notice import Notice
from kactors.resilience.inputs.release import Release
from kactors.resilience.terms import DRAIN_ALL
from kactors.scenario.errors import InvalidScenario

#: Users' values of ``--accept-warning`` may have any of these names for that event.
_DRAIN_ALL_NAMES: Final = ("drain-all", DRAIN_ALL, "the upgrade")


@attrs.frozen(kw_only=True)
class _ReleaseRule(Rule):
    """A rule that also reads its value as ``NAME:CAUSE``, and tries each spelling of a warning."""

    rule: Rule
    release: Release
    mask: Callable[[str], str]
    noun: str

    def matches(self, notice: Notice, kind: Kind) -> bool:
        if kind == "finding":
            return self.rule.matches(notice, kind) or self._names_cause_of(notice)
        # A warning stays accepted when a new variable has one of its words as a value.
        return any(
            self.rule.matches(version.reworded(version.replace("drain-all", name)), kind)
            for version in (notice, notice.masked(self.mask))
            for name in _DRAIN_ALL_NAMES
        )

    def _names_cause_of(self, finding: Notice) -> bool:
        name, _, cause = map(str.strip, self.value.rpartition(":"))
        if cause != finding.code or isinstance(self.rule, WarningText):
            return False
        with suppress(InvalidScenario):  # it may be another object, such as Service/web
            name = self.release.workload(name).label
        return name in {"", finding.fields["workload"]}


def for_release(acceptance: Acceptance, release: Release, mask: Callable[[str], str]) -> Acceptance:
    """Return an acceptance that knows the names in a release, and the masked form of warnings."""
    return Acceptance().plus(
        _ReleaseRule(rule.value, rule.origin, rule=rule, release=release, mask=mask, noun=rule.noun)
        for rule in acceptance.rules
    )
