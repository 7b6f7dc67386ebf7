"""The further ways to accept the findings of a campaign: ``[NAME:]CAUSE``, and a baseline."""

import json
from difflib import get_close_matches
from pathlib import Path
from typing import Final

import attrs

from kactors.evidence.acceptance import Acceptance, Kind, Rule
from kactors.evidence.notice import Notice
from kactors.operators.findings import Perturbation, Sighting
from kactors.operators.plans import PATTERNS
from kactors.scenario.errors import InvalidScenario

#: ``none`` is the pattern of a failure without faults.
_CAUSES: Final = (*PATTERNS, "none")


@attrs.frozen
class _CauseRule(Rule):
    """``[NAME:]CAUSE``: all findings with a kind of fault, in one workload or in all."""

    noun = "finding"

    def matches(self, notice: Notice, kind: Kind) -> bool:
        name, _, cause = map(str.strip, self.value.rpartition(":"))
        if kind == "finding" and notice.fields["fault"] == cause:
            return name in {"", notice.fields["workload"]}
        return super().matches(notice, kind)


def with_causes(acceptance: Acceptance) -> Acceptance:
    """Return an acceptance that also understands ``[NAME:]CAUSE``.

    Raises:
        InvalidScenario: an ``--accept`` has a misspelt cause.
    """
    rules: list[Rule] = []
    for rule in acceptance.rules:
        name, _, cause = map(str.strip, rule.value.rpartition(":"))
        if ":" in name or "*" in rule.value:
            rules.append(rule)
        elif cause in _CAUSES:
            rules.append(_CauseRule(rule.value, rule.origin))
        # A file also has the entries of other commands.
        elif rule.origin == "--accept" and (near := get_close_matches(cause, _CAUSES, cutoff=0.8)):
            raise InvalidScenario(
                f"--accept {rule.value}: there is no cause {cause!r}; give one of "
                f"{', '.join(near)}, or an id"
            )
        else:
            rules.append(rule)
    return Acceptance(tuple(rules))


def marked(
    result: Perturbation, acceptance: Acceptance, baseline: frozenset[Sighting]
) -> Perturbation:
    """Return a result in which the known and the accepted findings are marked."""
    findings = []
    for finding in result.found:
        # Runs with similar damage are merged, so a new bug may be a part of an old finding.
        known = frozenset(one for one in finding.sightings if _is_among(one, baseline))
        new = [one.notice for one in finding.sightings - known]
        is_accepted = bool(new) and all(map(acceptance.accepts, new))
        findings.append(attrs.evolve(finding, known=known, is_accepted=is_accepted))
    return attrs.evolve(result, found=tuple(findings))


def _is_among(sighting: Sighting, baseline: frozenset[Sighting]) -> bool:
    # As in `Found.shares_setting`: another pattern in another workload is another bug.
    return any(
        known.damage == sighting.damage
        and (known.workload == sighting.workload or known.pattern == sighting.pattern)
        for known in baseline
    )


def sightings_in(file: Path) -> frozenset[Sighting]:
    """Read a baseline; raise `InvalidScenario` if it is another file."""
    try:
        document = json.loads(file.read_bytes())
        failures, _ = document["failures"], document["patterns"]  # other commands have no patterns
        return frozenset(Sighting(**one) for entry in failures for one in entry["sightings"])
    except (ValueError, TypeError, KeyError, RecursionError):
        raise InvalidScenario(
            f"{file} is not a result of `kactors perturb --json FILE` of this version: write it "
            "again with that command"
        ) from None
