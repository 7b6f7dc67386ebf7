"""The findings and the warnings that an author has accepted, by name or with a baseline."""

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Final, Self

import attrs

from kactors.evidence.verdict import accepted_warnings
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
        scopes: the workload, which is empty for any, and the pattern of each ``--accept``.
    """

    known: frozenset[Sighting] = frozenset()
    scopes: Sequence[tuple[str, str]] = ()
    warnings: Sequence[str] = ()

    @classmethod
    def parse(cls, baseline: Path | None, accept: Sequence[str], warnings: Sequence[str]) -> Self:
        """Read the options.

        Raises:
            InvalidScenario: the baseline is another file, or an ``--accept`` names no cause.
        """
        scopes = [text.strip().rpartition(":")[::2] for text in accept]
        for text, (_, cause) in zip(accept, scopes, strict=True):
            if cause not in _CAUSES:
                raise InvalidScenario(
                    f"--accept {text}: there is no cause {cause!r}; give one of "
                    f"{', '.join(_CAUSES)}, or accept a warning with --accept-warning"
                )
        return cls(_sightings_in(baseline) if baseline else frozenset(), scopes, warnings)

    def applied_to(self, result: Perturbation, left_out: Sequence[str]) -> Perturbation:
        """Return a result in which the accepted findings and warnings are marked."""
        found = tuple(map(self._marked, result.found))
        accepted, unused = accepted_warnings(result.judgement(left_out).warnings, self.warnings)
        unused += (
            f"--accept {':'.join(filter(None, scope))} matches no finding"
            for scope in self.scopes
            if not any(_is_in(one, scope) for finding in found for one in finding.sightings)
        )
        warnings = (*result.warnings, *(unused if result.is_exhaustive else ()))
        return attrs.evolve(
            result, found=found, warnings=warnings, accepted_warnings=tuple(accepted)
        )

    def _marked(self, finding: Found) -> Found:
        # Runs with similar damage are merged, so a new bug may be a part of an old finding.
        known = frozenset(filter(self._knows, finding.sightings))
        new = finding.sightings - known
        is_accepted = all(any(_is_in(one, scope) for scope in self.scopes) for one in new)
        return attrs.evolve(finding, known=known, is_accepted=is_accepted and bool(new))

    def _knows(self, sighting: Sighting) -> bool:
        # As in `Found.shares_setting`: another pattern in another workload is another bug.
        return any(
            known.damage == sighting.damage
            and (known.workload == sighting.workload or known.pattern == sighting.pattern)
            for known in self.known
        )


def _is_in(sighting: Sighting, scope: tuple[str, str]) -> bool:
    return scope in {(sighting.workload, sighting.pattern), ("", sighting.pattern)}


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
