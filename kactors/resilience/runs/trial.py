"""Installs a release once, and runs events in copies of that cluster."""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from functools import partial
from typing import Final, NamedTuple

import attrs

from kactors.api.meta import is_being_deleted, is_true, name_of, namespace_of, owners_of
from kactors.api.objects import Object, field
from kactors.api.registry import REGISTRY
from kactors.console.terminal_text import printable
from kactors.controllers.pods import node_of
from kactors.evidence.notice import Notice
from kactors.faults import disk as _disk  # noqa: F401 - or each copy with a fault would load it
from kactors.forks.forked_process import Death, Progress, in_copies
from kactors.resilience.inputs.custom_resources import title_of
from kactors.resilience.inputs.lifecycle import ROLLOUT
from kactors.resilience.inputs.release import REQUIRED, Workload, identity_of, template_of
from kactors.resilience.inputs.stand_ins import needs_of
from kactors.resilience.runs.boots import Boots
from kactors.resilience.runs.events import (
    ALL_EVENTS,
    CHANGES,
    EVENTS,
    Event,
    Refused,
    changes_for,
    events_for,
)
from kactors.resilience.runs.impact import Impact, WaitReason, worst_of
from kactors.resilience.runs.installation import Installation
from kactors.resilience.runs.observation import Observation
from kactors.resilience.runs.pod_states import pods_by_workload, wait_reason_of
from kactors.resilience.runs.real_programs import Program
from kactors.resilience.runs.shortcuts import spare_nodes, with_shortcuts
from kactors.resilience.runs.upgrades import Upgrade, upgraded
from kactors.resilience.terms import INSTALL
from kactors.runtime.sim.huge_pages import keep_small_pages
from kactors.scenario.manifest_files import keys_of, versions_defined_by
from kactors.scenario.runner.convergence import unsettled
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.helm import HelmFailed
from kactors.scenario.script.hooks import never_ends
from kactors.scenario.script.release_client import Failure
from kactors.scenario.why.records import Records
from kactors.scenario.why.refusals import refusal_text
from kactors.scenario.why.unready import reason_of
from kactors.search.error_locations import users_line

_LOG_LINES: Final = 5
#: The resources whose objects findings name, although the manifests do not.
_GENERATED: Final = ("pods", "replicasets", "persistentvolumeclaims", "persistentvolumes", "nodes")


@attrs.define
class Trial:
    """The results of the events for one version of a release.

    Attributes:
        kinds: the events that were asked for.
        runs: each event that was run, with its impact on each workload by the label.
        down: why each workload that did not come up did not, by its label.
        wait_reasons: the kind of each of these reasons.
        were_up: the labels of the workloads whose old version came up.
        programs: the state of one pod of each workload whose containers are all real.
        warnings: a sentence for each limit that was met.
        lost: a sentence for each run whose process has died twice.
        cut_off: a sentence for each run that was under way when the trial was ended.
        failures: each reason for which Helm has failed, with its event.
        names: those that the cluster has given to pods, PVCs, nodes and the like.
        images: those that the pods of the installation have named, also an operator's.
        is_complete: whether all events that were asked for were run.
    """

    installation: Installation
    kinds: Collection[str] = ()
    runs: list[tuple[Event, Mapping[str, Impact]]] = attrs.field(factory=list)
    down: dict[str, str] = attrs.field(factory=dict)
    wait_reasons: dict[str, WaitReason] = attrs.field(factory=dict)
    were_up: list[str] = attrs.field(factory=list)
    programs: dict[str, Program] = attrs.field(factory=dict)
    warnings: list[Notice] = attrs.field(factory=list)
    lost: list[Notice] = attrs.field(factory=list)
    cut_off: list[Notice] = attrs.field(factory=list)
    failures: list[tuple[str, Failure]] = attrs.field(factory=list)
    names: set[str] = attrs.field(factory=set)
    images: set[str] = attrs.field(factory=set)
    is_complete: bool = False

    @property
    def columns(self) -> list[str]:
        """The events that apply to the release."""
        return list(EVENTS if self.installation.lifecycle.previous is None else ALL_EVENTS)

    @property
    def doubts(self) -> list[Notice]:
        """The warnings about the failures of Helm for which the simulation may be to blame."""
        deployer = self.installation.lifecycle.deployer
        return [
            Notice(
                "deployer-failed",
                f"{deployer} has failed, perhaps only in the simulation: {HelmFailed([failure])}; "
                "check whether that happens in a real cluster",
                object=title_of(failure.obj),
                reason=failure.reason,
            )
            for _, failure in self.failures
            if failure.reason != "not-ready" and not self.is_at_fault(failure)
        ]

    def is_at_fault(self, failure: Failure) -> bool:
        """Return whether a failure of Helm is due to the release, and not to the simulation."""
        template = template_of(failure.obj)
        if failure.reason == "hook" and template is not None:
            is_real = all(
                self.installation.is_real(c["image"]) for c in template["spec"]["containers"]
            )
            lacks = failure.missing or failure.missing_keys or self.held(failure)
            return is_real or failure.is_pod_refused or never_ends(failure.obj) or bool(lacks)
        defined = (v for obj in self.installation.release.objects for v in versions_defined_by(obj))
        version = failure.obj["apiVersion"]
        return version in {*defined, *(resource.api_version for resource in REGISTRY)}

    def held(self, failure: Failure) -> list[tuple[Object, Workload]]:
        """Return the disks that a failed simulated hook mounts, each with its workload."""
        release, spec = self.installation.release, field(template_of(failure.obj) or {}, "spec")
        if failure.reason != "hook" or failure.phase == "pre-install" or not spec:
            return []
        is_real = all(self.installation.is_real(c["image"]) for c in spec["containers"])
        if is_real or field(spec, "affinity", "podAffinity", REQUIRED):
            return []
        disks = release.disks_of(Workload("", failure.obj))
        users = [workload for workload in release.workloads if workload.replicas]
        return [(disk, w) for w in users for disk in release.disks_of(w) if disk in disks]

    def impacts(self, label: str) -> Iterator[Impact]:
        """Yield the impacts of all runs on a workload."""
        return (impacts[label] for _, impacts in self.runs if label in impacts)

    def row(self, label: str) -> dict[str, Impact]:
        """Return the worst impact of each event on a workload."""
        by_event: dict[str, list[Impact]] = {}
        for impact in self.impacts(label):
            by_event.setdefault(impact.event, []).append(impact)
        return {event: worst_of(impacts) for event, impacts in by_event.items()}


#: The attributes of a trial that come back from the process of an installation.
_RESULTS: Final = tuple(
    name for name in attrs.fields_dict(Trial) if name not in {"installation", "kinds"}
)
_Run = Callable[[RunEnvironment, Installation, list[Event]], None]
#: Installs a release in a booted cluster, and passes its events to the `_Run`.
_Stage = Callable[[RunEnvironment, Trial, _Run], None]


def run_trial(
    installation: Installation,
    kinds: Collection[str],
    *,
    seed: int,
    processes: int,
    progress: Progress,
    boots: Boots,
) -> Trial:
    """Install a release, and run the events of some kinds.

    Raises:
        InvalidScenario: the API server refuses an object.
    """
    keep_small_pages()
    trial = Trial(installation, kinds)

    def run_stage(scenario: Scenario, stage: _Stage) -> None:
        def work(environment: RunEnvironment, own_progress: Progress) -> dict[str, object]:
            with _ended_by_interrupt(trial):
                stage(environment, trial, partial(_run_events, trial, processes, own_progress))
            return {name: getattr(trial, name) for name in _RESULTS}

        trial.is_complete = False
        results = boots.use(scenario, seed, work, progress)
        if isinstance(results, Death):
            text = (
                f"events are missing, because the process of the installation {results.why}; run "
                "the check again"
            )
            trial.lost.append(Notice("runs-lost", text))
            return
        for name, value in results.items():
            setattr(trial, name, value)

    with _ended_by_interrupt(trial):
        releases = installation.release, upgraded(installation, ROLLOUT).release
        run_stage(with_shortcuts(installation.scenario, releases), _test_release)
        has_changes = installation.lifecycle.previous is not None and CHANGES.keys() & kinds
        if trial.is_complete and has_changes:
            upgrade = Upgrade(installation)
            trial.warnings += upgrade.warnings()
            scenario = with_shortcuts(upgrade.scenario, (upgrade.old.release, upgrade.new.release))
            run_stage(scenario, partial(_test_upgrade, upgrade))
    return trial


def cut_off(activity: str, line: str) -> Notice:
    """Return the warning about work that Ctrl-C or the time limit has ended at a user's line."""
    place = f" (in {line})" if line else ""
    return Notice(
        "cut-off",
        f"{activity} was cut off{place}; allow more time to let it finish, with --max-time",
    )


@contextmanager
def _ended_by_interrupt(trial: Trial) -> Iterator[None]:
    try:
        yield
    except KeyboardInterrupt as interrupt:  # also the time limit; the runs so far still count
        trial.is_complete = False
        trial.cut_off.append(cut_off("the installation", users_line(interrupt)))


def _test_release(environment: RunEnvironment, trial: Trial, run: _Run) -> None:
    installation = trial.installation
    _install(environment, installation)
    if not environment.is_up:
        for violation in environment.violations:
            text = (
                f"{violation.text}; no event was run, so correct the object that this names, or "
                "the file of --cluster, and run the check again"
            )
            trial.warnings.append(Notice("cluster-not-up", text))
        return
    refused = _refused_objects(environment)
    trial.failures += [(INSTALL, failure) for failure in _failures_in(environment)]
    placement = _placement(environment, trial)
    trial.warnings += _unfinished_cron_jobs(environment, installation)
    trial.names.update(_names_in(environment))
    trial.images.update(environment.known.images)
    planned = events_for(installation, placement, refused)
    run(environment, installation, [e for e in planned if e.kind in trial.kinds and placement])


def _test_upgrade(upgrade: Upgrade, environment: RunEnvironment, trial: Trial, run: _Run) -> None:
    _install(environment, upgrade.old)
    if environment.is_up:
        run(environment, upgrade.new, list(_changes(environment, upgrade, trial)))


def _install(environment: RunEnvironment, installation: Installation) -> None:
    """Bring a cluster to time 0, even if not all workloads come up."""
    environment.admin.helm_patience_s = installation.helm_timeout_s
    environment.come_up()
    if not environment.is_up:
        environment.begin_unsettled()
    environment.part(environment.scenario, environment.seed)  # once, and not in each copy


def _run_events(
    trial: Trial,
    processes: int,
    progress: Progress,
    environment: RunEnvironment,
    version: Installation,
    events: list[Event],
) -> None:
    """Run events in copies of a cluster, and enter their results."""
    results: dict[int, _Observed | Death] = {}

    def attempt(numbers: Sequence[int]) -> bool:
        """Run some of the events; return False if the command has to end."""

        def note_cut_off(index: int, place: Callable[[], str]) -> None:
            event = events[numbers[index]]
            trial.cut_off.append(cut_off(f"the run of {event.description}", place()))

        runs = [partial(_observe, environment, version, events[number]) for number in numbers]
        with closing(in_copies(runs, processes, note_cut_off)) as finished:
            for index, result in finished:
                results[numbers[index]] = result
                if progress(f"{len(results)} of {len(events)} events"):
                    return False
        return True

    with suppress(KeyboardInterrupt):
        if attempt(range(len(events))):  # the machine may have lacked memory only for a moment
            attempt([number for number in results if isinstance(results[number], Death)])
    before = len(trial.runs)
    for number, result in sorted(results.items()):
        event = events[number]
        if isinstance(result, Death):
            text = f"the run of {event.description} is missing, because its process"
            trial.lost.append(Notice("runs-lost", f"{text} {result.why}; run the check again"))
        else:
            trial.runs.append((event, result.impacts))
            trial.warnings += result.warnings
            trial.names.update(result.names)
            trial.failures += [(event.kind, failure) for failure in result.failures]
    trial.is_complete = len(trial.runs) - before == len(events)


def _changes(environment: RunEnvironment, upgrade: Upgrade, trial: Trial) -> Iterator[Event]:
    """Yield the upgrade and the rollback of the workloads that have come up in both releases."""
    pods_of, labels = pods_by_workload(environment), []
    for failure in environment.admin.helm_failures:
        # Its StorageClass may be made up, and then nobody knows whether it waits for a pod.
        is_pending = (failure.reason, failure.obj["kind"]) == ("not-ready", "PersistentVolumeClaim")
        verb, case = ("may", "assumed") if is_pending else ("does", "")
        text = (
            f"the old release {verb} not install: {HelmFailed([failure])}; give a version that "
            "installs with --from"
        )
        name = title_of(failure.obj)
        trial.warnings.append(
            Notice("upgrade-not-tested", text, case=case, reason="old-install", name=name)
        )
    for old, new in upgrade.pairs:
        pods, fewest = pods_of.get(new.label, ()), upgrade.old.cluster.fewest_pods(old)
        if len(pods) < fewest or not all(is_true(pod, "Ready") for pod in pods):
            text = (
                f"the upgrade of {new.label} was not measured: its old version did not come up; "
                "check the old release on its own to see why, by giving it to `kactors run` "
                "without --from"
            )
            trial.warnings.append(
                Notice("upgrade-not-tested", text, reason="old-down", name=new.label)
            )
        elif pods:
            trial.were_up.append(new.label)
            if new.replicas and new.label not in trial.down:
                labels.append(new.label)
    planned = changes_for(upgrade, labels, _refused_objects(environment))
    return (event for event in planned if event.kind in trial.kinds)


def _unfinished_cron_jobs(
    environment: RunEnvironment, installation: Installation
) -> Iterator[Notice]:
    """Yield a notice for each CronJob whose first Job has not succeeded."""
    records = environment.records
    for cron_job, job in installation.first_jobs:
        namespace, name = namespace_of(job), name_of(job)
        pod = _last_pod(records, job)
        if not pod or field(pod, "status", "phase") != "Succeeded":
            reason = reason_of(records, pod) if pod else refusal_text(records, namespace, name)
            text = (
                f"the first Job of the CronJob {cron_job} did not succeed: "
                f"{reason or 'it got no pod'}; correct the CronJob, or supply what it waits for"
            )
            yield Notice("job-not-finished", text, name=cron_job)


def _names_in(environment: RunEnvironment) -> list[str]:
    return [name for kind in _GENERATED for _, name in environment.records.names(kind)]


def _refused_objects(environment: RunEnvironment) -> Refused:
    return [identity_of(f.obj) for f in environment.admin.helm_failures if f.reason == "refused"]


def _failures_in(environment: RunEnvironment) -> list[Failure]:
    """Remove and return the failures of Helm, with what is known about the pods of hooks."""
    failures, records = [], environment.records
    for failure in environment.admin.helm_failures:
        namespace, name, reasons = namespace_of(failure.obj), name_of(failure.obj), [failure.text]
        refusal = ""
        if failure.reason == "hook":
            reasons.append(refusal := refusal_text(records, namespace, name))
            if pod := _last_pod(records, failure.obj):
                reasons += [reason_of(records, pod)]
                for tail in environment.logs.tails_of_pod(namespace, name_of(pod)):
                    reasons += [printable(line.text) for line in tail.lines[-_LOG_LINES:]]
        text = environment.redactor.mask(": ".join(filter(None, reasons)))
        # A name in the hook's text may be a coincidence.
        needs = {(identity_of(o), k) for o in needs_of(failure.obj) for k in ("", *keys_of(o))}
        missing = tuple(obj for obj in failure.missing if (identity_of(obj), "") in needs)
        keys = tuple((k, obj) for k, obj in failure.missing_keys if (identity_of(obj), k) in needs)
        failures.append(
            attrs.evolve(
                failure, text=text, is_pod_refused=bool(refusal), missing=missing, missing_keys=keys
            )
        )
    environment.admin.helm_failures.clear()
    return failures


def _last_pod(records: Records, hook: Object) -> Object | None:
    """Return the latest pod of a hook, as it was before its deletion."""
    last = None
    for namespace, name in records.names("pods"):
        for pod in filter(None, (c.after for c in records.history("pods", namespace, name))):
            owners = [(owner["kind"], namespace, owner["name"]) for owner in owners_of(pod)]
            if identity_of(hook) in {("Pod", namespace, name), *owners}:
                last = last if is_being_deleted(pod) else pod
    return last


def _placement(environment: RunEnvironment, trial: Trial) -> dict[str, list[str]]:
    """Return the nodes of the pods of each workload that has come up, and note the others."""
    placement = {}
    pods_of, records = pods_by_workload(environment), environment.records
    release = trial.installation.release
    for workload in release.workloads:
        pods = pods_of.get(workload.label, [])
        unready = [pod for pod in pods if not is_true(pod, "Ready")]
        program = None
        if pods and not trial.installation.is_simulated(workload):
            program = trial.programs[workload.label] = Program.of(environment, (unready or pods)[0])
            trial.warnings += (
                Notice(
                    "service-not-called",
                    f"no calls were made to Service {name_of(port.service)}: declare the port "
                    f"{port.target}, at which {workload.label} listens, as a containerPort in its "
                    "pod template",
                    case="auxiliary" if release.ports_of(workload) else "",
                    names=f"{name_of(port.service)}/{port.target}",
                )
                for port in release.ports
                if not port.is_open and workload in port.workloads and port.target in program.ports
            )
        if unready:
            trial.down[workload.label] = reason_of(records, unready[0])
            if any(trial.installation.is_real(c["image"]) for c in workload.containers):
                for tail in environment.logs.tails_of_pod(workload.namespace, name_of(unready[0])):
                    lines = " | ".join(printable(line.text) for line in tail.lines[-_LOG_LINES:])
                    text = (
                        f"the log of {tail.source} ends with: {lines}; use it to find out why the "
                        "pod is not ready"
                    )
                    trial.warnings.append(
                        Notice("workload-not-tested", text, workload=workload.label, reason="down")
                    )
        elif len(pods) < trial.installation.cluster.fewest_pods(workload):
            refusal = refusal_text(records, workload.namespace, name_of(workload.manifest))
            trial.down[workload.label] = refusal or "too few of its pods were created"
        elif program and program.missed_port(release, workload):
            trial.down[workload.label] = "its program listens at no port that a Service calls"
        elif pods:
            placement[workload.label] = sorted(map(node_of, pods))
        if workload.label in trial.down:
            trial.wait_reasons[workload.label] = wait_reason_of(environment, release, workload)
    return placement


class _Observed(NamedTuple):
    impacts: dict[str, Impact]
    warnings: tuple[Notice, ...]
    failures: Sequence[Failure] = ()
    names: Sequence[str] = ()


def _observe(
    environment: RunEnvironment, installation: Installation, event: Event
) -> _Observed | Death:
    results: list[_Observed] = []
    with environment.bugs_found():
        environment.admin.helm_failures.clear()
        spare_nodes(environment, event.hosts)
        if event.prelude and not _has_upgraded(environment, installation, event):
            text = (
                "the rollback was not tested, as the upgrade has failed: correct what the event "
                "helm-upgrade finds"
            )
            warning = Notice("upgrade-not-tested", text, reason="rollback")
            results.append(_Observed({}, (warning,)))
        else:
            impacts = Observation(environment, installation, event).run()
            failures, names = _failures_in(environment), _names_in(environment)
            results.append(_Observed(impacts, environment.limits_met, failures, names))
    if results:
        return results[0]
    return Death(f"hit a bug in kactors: {environment.violations[-1].text}")


def _has_upgraded(environment: RunEnvironment, installation: Installation, event: Event) -> bool:
    """Run the steps before an event, and begin time 0 again; return whether they succeeded."""
    environment.admin.start(event.prelude)
    while environment.admin.pending:
        environment.second()
    if any(failure.reason != "not-ready" for failure in _failures_in(environment)):
        return False
    scenario, calm_s = installation.scenario, 0
    pods = max((workload.replicas for workload in installation.release.workloads), default=1)
    for _ in range(round(scenario.come_up_s * pods)):
        calm_s = 0 if any(unsettled(environment.second())) else calm_s + 1
        if calm_s > scenario.setup_s + 1:
            return environment.begin_unsettled()
    return False
