"""Keeps the data of Secrets and the values of variables out of the result of a check.

The redactor of a run is not enough: it knows only what its cluster has stored, and many findings
and all patches are made from the manifests. Texts are masked before they enter the result. Fixes
need their values in order to be applied, so reports get them from `Result.shown`.
"""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

import attrs

from kactors.api.redaction import Redactor
from kactors.console.redaction.documents import redact_data
from kactors.resilience.diagnosis.findings import Finding
from kactors.resilience.runs.impact import Impact
from kactors.resilience.runs.trial import Trial
from kactors.scenario.errors import InvalidScenario

#: Variables often repeat these fields, and most fixes would be useless without them.
_PUBLIC: Final = frozenset(
    {
        "apiVersion",
        "kind",
        "type",
        "labels",
        "selector",
        "labelSelector",
        "topologyKey",
    }
)
_WORD: Final = re.compile(r"(\w+)")


@contextmanager
def masked_errors(redactor: Redactor) -> Iterator[None]:
    """Mask the errors about objects in the context."""
    try:
        yield
    except InvalidScenario as problem:  # it may quote a value that another object keeps secret
        problem.args = (redactor.mask(str(problem)),)
        raise


def mask_trial(redactor: Redactor, trial: Trial) -> None:
    """Mask what the cluster has said about the workloads."""
    # A variable may have the name of a pod or a zone as its value, which does not make it secret.
    zones = (node.zone for node in trial.installation.cluster.nodes)
    redactor.add([{"name": name} for name in {*trial.names, *zones}], is_input=False)

    def masked(impact: Impact) -> Impact:
        explanation = impact.explanation.masked(redactor.mask)
        return attrs.evolve(impact, stuck=redactor.mask(impact.stuck), explanation=explanation)

    trial.down = {label: redactor.mask(why) for label, why in trial.down.items()}
    trial.runs = [
        (event, {label: masked(impact) for label, impact in impacts.items()})
        for event, impacts in trial.runs
    ]


def mask_finding(redactor: Redactor, finding: Finding) -> None:
    """Mask the texts that a finding has from a `Problem`; other findings quote only the trial."""
    if diagnosis := finding.diagnosis:
        finding.title, *finding.also = map(redactor.mask, (finding.title, *finding.also))
        parts, finding.parts = finding.parts, {}
        for detail, title in parts.items():
            shown = redactor.mask(title)
            # A detail may have pieces of a value that the redactor knows only as a whole.
            hidden = {*_WORD.findall(title)} - {*_WORD.findall(shown)}
            pieces = _WORD.split(redactor.mask(detail))
            finding.add_part("".join(piece for piece in pieces if piece not in hidden), shown)
        effect = redactor.mask(diagnosis.effect)
        finding.diagnosis = attrs.evolve(diagnosis, title=finding.title, effect=effect)


def without_copies(redactor: Redactor, part: Any) -> Any:
    """Return a part of a fix without the copies of known values, such as those in a command."""
    if isinstance(part, dict):
        return {k: v if k in _PUBLIC else without_copies(redactor, v) for k, v in part.items()}
    if isinstance(part, list) and not all(isinstance(item, str) for item in part):
        return [without_copies(redactor, item) for item in part]
    return redact_data(part, redactor.mask)
