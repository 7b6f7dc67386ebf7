"""The findings and the warnings that an author has accepted, by name or with a baseline."""

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Final, Self

import attrs

from kactors.evidence.acceptance import Scope, accepted_scopes, accepted_warnings, parse_scope
from kactors.operators.findings import Found, Perturbation, Sighting
from kactors.operators.plans import PATTERNS
from kactors.scenario.errors import InvalidScenario

#: ``none`` is the pattern of a failure without faults.
_CAUSES: Final = (*PATTERNS, "none")


@attrs.frozen
class Acceptance:
    """The values of ``--baseline``, ``--accept`` and ``--accept-warning``.

    Attributes:
        known: what the findings of the baseline have shown.
        scopes: the workload and the pattern of each ``--accept``, by its text.
    """

    known: frozenset[Sighting] = frozenset()
    scopes: dict[str, Scope] = attrs.field(factory=dict)
    warnings: Sequence[str] = ()

    @classmethod
    def parse(cls, baseline: Path | None, accept: Sequence[str], warnings: Sequence[str]) -> Self:
        """Read the options.

        Raises:
            InvalidScenario: the baseline is another file, or an ``--accept`` names no cause.
        """
        scopes = {text: parse_scope(text, _CAUSES, InvalidScenario) for text in accept}
        return cls(_sightings_in(baseline) if baseline else frozenset(), scopes, warnings)

    def applied_to(self, result: Perturbation, left_out: Sequence[str]) -> Perturbation:
        """Return a result in which the accepted findings and warnings are marked."""
        seen = {
            (one.workload, one.pattern) for finding in result.found for one in finding.sightings
        }
        scopes, unused_scopes = accepted_scopes(seen, self.scopes)
        findings = tuple(self._marked(finding, scopes) for finding in result.found)
        accepted, unused = accepted_warnings(result.judgement(left_out).warnings, self.warnings)
        warnings = (*result.warnings, *(unused + unused_scopes if result.is_exhaustive else ()))
        return attrs.evolve(
            result, found=findings, warnings=warnings, accepted_warnings=tuple(accepted)
        )

    def _marked(self, finding: Found, accepted: set[Scope]) -> Found:
        # Runs with similar damage are merged, so a new bug may be a part of an old finding.
        known = frozenset(filter(self._knows, finding.sightings))
        new = {(one.workload, one.pattern) for one in finding.sightings - known}
        return attrs.evolve(finding, known=known, is_accepted=bool(new) and new <= accepted)

    def _knows(self, sighting: Sighting) -> bool:
        # As in `Found.shares_setting`: another pattern in another workload is another bug.
        return any(
            known.damage == sighting.damage
            and (known.workload == sighting.workload or known.pattern == sighting.pattern)
            for known in self.known
        )


def _sightings_in(file: Path) -> frozenset[Sighting]:
    try:
        document = json.loads(file.read_bytes())
        failures, _ = document["failures"], document["patterns"]  # other commands have no patterns
        return frozenset(Sighting(**one) for entry in failures for one in entry["sightings"])
    except (ValueError, TypeError, KeyError, RecursionError):
        raise InvalidScenario(
            f"{file} is not a result of `kactors perturb --json FILE` of this version: write it "
            "again with that command"
        ) from None
