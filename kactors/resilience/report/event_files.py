"""Writes the built-in events as scenarios in YAML, for users to start their own from."""

from collections.abc import Iterator, Mapping
from pathlib import Path

import attrs

from kactors.api.meta import name_of
from kactors.resilience.inputs.release import identity_of
from kactors.resilience.patches import as_yaml
from kactors.resilience.report.wording import capitalized
from kactors.resilience.runs.events import BEGIN_S, CHANGES, LOSSES, NOTICED_S, Event
from kactors.resilience.runs.impact import Impact
from kactors.resilience.runs.installation import Installation
from kactors.resilience.runs.trial import Trial
from kactors.scenario.assertions.client_predicates import Served
from kactors.scenario.assertions.cluster_predicates import Ready
from kactors.scenario.assertions.goals import Always, Goal
from kactors.scenario.scenario import Scenario
from kactors.scenario.yaml_format import scenarios_to_yaml


def event_files(trial: Trial, path: Path) -> dict[Path, str]:
    """Return the contents of a file with a scenario for each run, and of one with their objects.

    The objects are those that were installed, with the assumptions as annotations.
    """
    installation = trial.installation
    objects_path = path.with_name(f"{path.stem}-objects.yaml")
    objects = installation.scenario.workload
    runs = [(event, impacts) for event, impacts in trial.runs if not event.spared]
    scenarios = [_with_goals(installation, event, impacts) for event, impacts in runs]
    text = scenarios_to_yaml(
        scenarios,
        references=[(objects_path.name, objects)],
        descriptions={e.scenario.name: f"{capitalized(e.description)}." for e, _ in runs},
    )
    return {path: text, objects_path: as_yaml(objects)}


def _with_goals(
    installation: Installation, event: Event, impacts: Mapping[str, Impact]
) -> Scenario:
    """Return an event as a scenario that lasts as long as its run did, and judges the same."""
    scenario = event.scenario
    seconds = max((len(impact.seconds) for impact in impacts.values()), default=60)
    # Goals know calls by their Service, so each keeps only its first port.
    calls = {calls.service: calls for calls in reversed(scenario.calls)}
    served_from_s = BEGIN_S + NOTICED_S if event.kind in LOSSES else 0
    goals = [
        *(
            Always(f"{name} serves every call", Served(name), after=served_from_s)
            for name in sorted(calls)
        ),
        *_enough_pods(installation, event, impacts),
    ]
    return attrs.evolve(
        scenario,
        script=[attrs.evolve(step, patience_s=seconds) for step in scenario.script],
        calls=[calls[name] for name in sorted(calls)],
        goals=goals,
        chaos_s=seconds,
        # Nobody rolls a bad version back here, so the cluster is not expected to settle.
        budget="beyond" if event.kind == "bad-rollout" else "recoverable",
    )


def _enough_pods(
    installation: Installation, event: Event, impacts: Mapping[str, Impact]
) -> Iterator[Goal]:
    previous = set(map(identity_of, installation.lifecycle.previous or ()))
    for label, impact in impacts.items():
        workload = installation.release.workload(label)
        is_renamed = event.kind in CHANGES and identity_of(workload.manifest) not in previous
        if workload.kind not in {"Pod", "ReplicationController"} and not is_renamed:
            needed = installation.assumptions.of(workload).needed(len(impact.nodes))
            kind = f"{workload.kind.lower()}s"
            ready = Ready(name_of(workload.manifest), needed, kind, workload.namespace)
            yield Always(f"{label} has enough ready pods", ready)
