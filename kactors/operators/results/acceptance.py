"""Marks the findings of a campaign that a baseline knows, or whose ids are accepted."""

import json
from collections.abc import Sequence
from itertools import chain, takewhile
from pathlib import Path
from typing import Final, NamedTuple

import attrs

from kactors.console.redaction.known import redact
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.operators.results.findings import Found, Perturbation, Sighting
from kactors.scenario.errors import InvalidScenario

_NOT_CHECKED: Final = (
    "some runs could not be checked beyond a known or accepted finding, or a limit came first, so "
    "it may hide other damage; to go past a finding of the baseline, accept its id both when you "
    "write the baseline and when you use it"
)

#: The sightings of each finding in the file of ``--baseline``.
KnownFindings = Sequence[frozenset[Sighting]]


class Baseline(NamedTuple):
    """The findings in the file of ``--baseline``.

    Attributes:
        failures: those of runs.
        ids: the ids of all of them, by which the other findings are recognized.
    """

    failures: KnownFindings = ()
    ids: frozenset[str] = frozenset()


def marked(result: Perturbation, acceptance: Acceptance, baseline: KnownFindings) -> Perturbation:
    """Return a result in which the known and the accepted findings are marked."""
    findings = []
    for finding in result.found:
        # Runs with similar damage are merged, so a new bug may be a part of an old finding.
        known = _known_part(finding, result.found, baseline)
        new = [finding.notice_of(one) for one in finding.sightings - known]
        is_accepted = bool(new) and all(map(acceptance.accepts, new))
        findings.append(attrs.evolve(finding, known=known, is_accepted=is_accepted))
    warnings = result.warnings
    if any(not one.fails and one.may_hide_failure(one.ended, acceptance) for one in findings):
        warnings += (Notice("check-incomplete", _NOT_CHECKED, case="accepted", check="end state"),)
    return attrs.evolve(result, found=tuple(findings), warnings=warnings)


def _known_part(
    finding: Found, findings: Sequence[Found], baseline: KnownFindings
) -> frozenset[Sighting]:
    """Return those sightings of one of a campaign's findings that the baseline has."""
    everything = frozenset(map(_as_saved, chain(*baseline)))
    # The panics of one function have one damage, so each needs its own known finding. These go
    # first to the panics that show where the baseline has seen one, and then to the lower lines.
    panics = sorted(
        (one for one in findings if one.evidence.is_panic and finding.evidence.is_panic),
        key=lambda one: (
            everything.isdisjoint(map(_as_saved, one.sightings)),
            one.evidence.line_order,
        ),
    )
    served = [one.sightings for one in takewhile(lambda one: one is not finding, panics)]

    def count(groups: KnownFindings, damage: str) -> int:
        return sum(any(_as_saved(one).damage == damage for one in group) for group in groups)

    def is_known(own: Sighting) -> bool:
        # As in `Found.shares_setting`: another pattern in another workload is another bug.
        return count(served, own.damage) < count(baseline, own.damage) and any(
            one.damage == own.damage
            and (one.workload == own.workload or one.pattern == own.pattern)
            for one in everything
        )

    return frozenset(one for one in finding.sightings if is_known(_as_saved(one)))


def _as_saved(sighting: Sighting) -> Sighting:
    """Return a sighting as the file of a baseline has it, which is redacted like any report."""
    return Sighting._make(map(redact, sighting))


def read_baseline(file: Path) -> Baseline:
    """Read a baseline; raise `InvalidScenario` if it is another file."""
    try:
        document = json.loads(file.read_bytes())
        failures, _ = document["failures"], document["patterns"]  # other commands have no patterns
        notices = document.get("notices", ())  # older files lack them
        return Baseline(
            [frozenset(Sighting(**one) for one in entry["sightings"]) for entry in failures],
            frozenset(notice["id"] for notice in notices if notice["kind"] == "finding"),
        )
    except ValueError, TypeError, KeyError, RecursionError:
        raise InvalidScenario(
            f"{file} is not a result of `kactors perturb --json FILE` of this version: write it "
            "again with that command"
        ) from None
