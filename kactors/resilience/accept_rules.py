"""The further spellings of ``--accept`` that the check of a release understands."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from difflib import get_close_matches
from fnmatch import fnmatchcase
from glob import escape
from typing import Final

import attrs

from kactors.api.meta import name_of
from kactors.evidence.acceptance import Acceptance, Kind, Rule, WarningText, has_text
from kactors.evidence.notice import Notice
from kactors.resilience.inputs.custom_resources import CustomResources
from kactors.resilience.inputs.release import Release
from kactors.resilience.terms import DRAIN_ALL, Cause
from kactors.scenario.errors import InvalidScenario

#: Users' values of ``--accept-warning`` may have any of these names for that event.
_DRAIN_ALL_NAMES: Final = ("drain-all", DRAIN_ALL, "the upgrade")
_OF_ROLLOUTS: Final = ("operator-not-run", "rollout-as-deployment")
#: The id and the text of an earlier warning that Argo CD's files with parameters were not applied.
_OF_OVERRIDES: Final = "values-not-read:Application-*:overrides"
_TEXT_OF_OVERRIDES: Final = "overrides of parameters were ignored"
#: The warnings of earlier releases, which users may still accept, with their texts.
_RETIRED: Final = {
    "survived-by-timing": (
        "{} has no PodDisruptionBudget, and survived drain-all only because its pods started "
        "faster than the nodes were drained"
    ),
    "drain-incomplete": "drain-all got stuck at {}, so the other workloads saw only a part of it",
}


@attrs.frozen(kw_only=True)
class _ReleaseRule(Rule):
    """A rule that also reads its value as ``NAME:CAUSE``, and tries each spelling of a warning."""

    rule: Rule
    release: Release
    mask: Callable[[str], str]
    noun: str

    def matches(self, notice: Notice, kind: Kind) -> bool:
        if kind == "finding":
            return self.rule.matches(notice, kind) or self.names_cause_of(notice)
        warnings = [notice]
        if notice.code in _OF_ROLLOUTS and self.release.custom.rollouts:
            # Users may have accepted the warning from the time when Rollouts did not run.
            warnings += CustomResources(self.release.left_out, self.release.table).warnings()
        # A warning stays accepted when a new variable has one of its words as a value.
        return any(
            self.rule.matches(version.reworded(version.replace("drain-all", name)), kind)
            for warning in warnings
            for version in (warning, warning.masked(self.mask))
            for name in _DRAIN_ALL_NAMES
        )

    def names_retired_warning(self) -> bool:
        if self.value.partition(":")[0] in _RETIRED or fnmatchcase(self.value, _OF_OVERRIDES):
            return True
        if not isinstance(self.rule, WarningText):
            return False
        # The text went on with the paths of the files.
        if has_text(_TEXT_OF_OVERRIDES, self.value) or ".argocd-source" in self.value:
            return True
        return any(
            has_text(text.format(workload.label).replace("drain-all", name), self.value)
            for text in _RETIRED.values()
            for workload in self.release.workloads
            for name in _DRAIN_ALL_NAMES
        )

    def names_cause_of(self, finding: Notice) -> bool:
        name, _, cause = map(str.strip, self.value.rpartition(":"))
        if cause != finding.code or isinstance(self.rule, WarningText):
            return False
        with suppress(InvalidScenario):  # it may be another object, such as Service/web
            name = self.release.workload(name).label
        return name in {"", finding.fields["workload"]}


def accepts_cause(acceptance: Acceptance, finding: Notice) -> bool:
    """Return whether a finding is accepted as ``[NAME:]CAUSE``, and not only by its id."""
    return any(
        isinstance(rule, _ReleaseRule) and rule.names_cause_of(finding) for rule in acceptance.rules
    )


def is_unused_id(warning: Notice) -> bool:
    """Return whether a warning says that the accepted id of a finding did not occur."""
    prefixes = tuple(f"{code}:" for code in (*Cause, "worse-than-baseline"))
    return warning.code == "unused-accept" and str(warning.fields["value"]).startswith(prefixes)


def named_causes(
    acceptance: Acceptance, causes: Sequence[str], objects: Sequence[str] = ()
) -> list[tuple[str, str]]:
    """Return the values of ``--accept`` that are ``[NAME:]CAUSE``, split in two.

    Args:
        objects: names with which the id of a warning may end, however much they look like a cause.

    Raises:
        InvalidScenario: a value is nearly one. Others are ids, which need not occur.
    """
    named = []
    for rule in acceptance.rules:
        name, _, cause = map(str.strip, rule.value.rpartition(":"))
        is_id = ":" in name or name in causes or "*" in rule.value or not cause.islower()
        is_id |= name == "unused-accept" or bool(name and cause in objects)
        if is_id or rule.origin != "--accept":  # a file also has the entries of other commands
            continue
        if cause in causes:
            named.append((name, cause))
        elif similar := get_close_matches(cause, causes, cutoff=0.8):
            raise InvalidScenario(
                f"--accept {rule.value}: there is no cause {cause!r}; give one of "
                f"{', '.join(similar)}, or an id"
            )
    return named


def for_release(acceptance: Acceptance, release: Release, mask: Callable[[str], str]) -> Acceptance:
    """Return an acceptance that knows the names in a release, and the masked form of warnings.

    Raises:
        InvalidScenario: an ``--accept`` has a misspelt cause or workload.
    """
    for name, cause in named_causes(acceptance, list(Cause), [*map(name_of, release.objects)]):
        if name and "/" not in name:
            try:
                release.workload(name)
            except InvalidScenario as problem:
                raise InvalidScenario(f"--accept {name}:{cause}: {problem}") from None
    rules = [
        _ReleaseRule(rule.value, rule.origin, rule=rule, release=release, mask=mask, noun=rule.noun)
        for rule in acceptance.rules
    ]
    # Otherwise --strict would fail on a value that nothing matches any more.
    obsolete = [rule for rule in rules if rule.names_retired_warning()]
    unused = (Notice("unused-accept", "", value=rule.value) for rule in obsolete)
    return type(acceptance)().plus([*rules, *(Rule(escape(notice.id)) for notice in unused)])
