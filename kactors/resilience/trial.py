"""Installs a release once, and runs events in copies of that cluster."""

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import closing
from functools import partial
from typing import Final

import attrs

from kactors.api.meta import is_true, name_of
from kactors.api.objects import Object
from kactors.controllers.pods import node_of
from kactors.forks.forked_process import Death, in_copies
from kactors.resilience.events import Event, events_for
from kactors.resilience.impact import Impact, Obstacle, worst_of
from kactors.resilience.installation import Installation
from kactors.resilience.observation import Observation, obstacle_of, pods_by_workload
from kactors.resilience.real_programs import Program
from kactors.resilience.release import Workload
from kactors.safe_output import printable
from kactors.scenario.runner.run import Options, prepare
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.why.unready import not_created, reason_of

_LOG_LINES: Final = 5

Progress = Callable[[str], bool]
"""Receives the present activity; returns whether the user has interrupted the command."""


@attrs.define
class Trial:
    """The results of the events for one version of a release.

    Attributes:
        runs: each event that was run, with its impact on each workload by the label.
        down: why each workload that did not come up did not, by its label.
        obstacles: the kind of each of these reasons.
        programs: the state of one pod of each workload whose containers are all real.
        warnings: a sentence for each run that was lost, and each limit that was met.
        is_complete: whether all events that were asked for were run.
    """

    installation: Installation
    runs: list[tuple[Event, Mapping[str, Impact]]] = attrs.field(factory=list)
    down: dict[str, str] = attrs.field(factory=dict)
    obstacles: dict[str, Obstacle] = attrs.field(factory=dict)
    programs: dict[str, Program] = attrs.field(factory=dict)
    warnings: list[str] = attrs.field(factory=list)
    is_complete: bool = False

    def impacts(self, label: str) -> Iterator[Impact]:
        """Yield the impacts of all runs on a workload."""
        return (impacts[label] for _, impacts in self.runs if label in impacts)

    def row(self, label: str) -> dict[str, Impact]:
        """Return the worst impact of each event on a workload."""
        by_event: dict[str, list[Impact]] = {}
        for impact in self.impacts(label):
            by_event.setdefault(impact.event, []).append(impact)
        return {event: worst_of(impacts) for event, impacts in by_event.items()}


def run_trial(
    installation: Installation,
    kinds: Collection[str],
    *,
    seed: int,
    processes: int,
    progress: Progress,
) -> Trial:
    """Install a release, and run the events of some kinds.

    Raises:
        InvalidScenario: the API server refuses an object.
    """
    trial = Trial(installation)
    # The oracles check Kubernetes itself, which is not under test here.
    options = Options(
        oracles=(), each_second=lambda started: not started.is_up and progress("installing")
    )
    with prepare(installation.scenario, seed, options) as environment:
        environment.come_up()
        if not environment.is_up and not environment.begin_unsettled():
            trial.warnings += [violation.text for violation in environment.violations]
            return trial
        placement = _placement(environment, trial)
        events = [e for e in events_for(installation, placement) if e.kind in kinds and placement]
        runs = [partial(_observe, environment, installation, event) for event in events]
        results = {}
        with closing(in_copies(runs, processes)) as finished:
            for number, result in finished:
                results[number] = result
                if progress(f"{len(results)} of {len(events)} events"):
                    break
    for number, result in sorted(results.items()):
        if isinstance(result, Death):
            trial.warnings.append(f"the run of {events[number].description} {result.why}")
        else:
            trial.runs.append((events[number], result[0]))
            trial.warnings += result[1]
    trial.is_complete = len(trial.runs) == len(events)
    return trial


def _placement(environment: RunEnvironment, trial: Trial) -> dict[str, list[str]]:
    """Return the nodes of the pods of each workload that has come up, and note the others."""
    placement = {}
    pods_of = pods_by_workload(environment)
    for workload in trial.installation.release.workloads:
        pods = pods_of.get(workload.label, [])
        unready = [pod for pod in pods if not is_true(pod, "Ready")]
        program = _note_program(environment, trial, workload, [*unready, *pods])
        if unready:
            trial.down[workload.label] = reason_of(environment.records, unready[0])[0]
            if any(trial.installation.is_real(c["image"]) for c in workload.containers):
                for tail in environment.logs.tails_of_pod(workload.namespace, name_of(unready[0])):
                    lines = " | ".join(printable(line.text) for line in tail.lines[-_LOG_LINES:])
                    trial.warnings.append(f"the log of {tail.source} ends with: {lines}")
        elif len(pods) < workload.replicas:
            refusal = not_created(
                environment.records, workload.namespace, name_of(workload.manifest)
            )
            trial.down[workload.label] = refusal or "too few of its pods were created"
        elif program and program.missed_port(trial.installation.release, workload):
            trial.down[workload.label] = "its program listens at no port that a Service calls"
        elif pods:
            placement[workload.label] = sorted(map(node_of, pods))
        if workload.label in trial.down:
            release = trial.installation.release
            trial.obstacles[workload.label] = obstacle_of(environment, release, workload)
    return placement


def _note_program(
    environment: RunEnvironment, trial: Trial, workload: Workload, pods: list[Object]
) -> Program | None:
    if not pods or trial.installation.is_simulated(workload):
        return None
    program = trial.programs[workload.label] = Program.of(environment, pods[0])
    for port in trial.installation.release.ports:
        if not port.is_open and workload in port.workloads and port.target in program.ports:
            trial.warnings.append(
                f"no calls were made to Service {name_of(port.service)}: declare the port "
                f"{port.target}, at which {workload.label} listens"
            )
    return program


def _observe(
    environment: RunEnvironment, installation: Installation, event: Event
) -> tuple[dict[str, Impact], tuple[str, ...]] | Death:
    impacts: dict[str, Impact] = {}
    with environment.bugs_found():
        impacts |= Observation(environment, installation, event).run()
    if not impacts:
        return Death(f"hit a bug in kactors: {environment.violations[-1].text}")
    return impacts, environment.limits_met
