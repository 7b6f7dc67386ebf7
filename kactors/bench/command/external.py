"""The options of ``kactors bench scheduler`` for other schedulers and for live clusters."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from pathlib import Path

import attrs

from kactors.bench.command.options import BenchOptions
from kactors.bench.errors import BenchError
lazy from kactors.api.dumps.dump import Dump, read_dump
lazy from kactors.api.dumps.errors import BadDump
lazy from kactors.api.objects import Object
lazy from kactors.bench.meters.external import DEFAULT_NAME, ExternalScheduler, read_scheduler
lazy from kactors.bench.meters.live import run
lazy from kactors.bench.meters.live.kubeconfig import Kubeconfig
lazy from kactors.bench.meters.live.owned import LABEL
lazy from kactors.bench.meters.live.target import LiveTarget
lazy from kactors.bench.meters.process_usage import is_running
lazy from kactors.bench.workloads.config import Workload
lazy from kactors.scenario.errors import InvalidScenario
lazy from kactors.scenario.manifest_files import manifests


def external_schedulers(
    options: BenchOptions, config: Path | None = None
) -> list[ExternalScheduler]:
    """Return the executables of --scheduler; ``config`` is their file unless the options have one.

    Raises:
        BenchError: a command, its configuration or a manifest is invalid.
    """
    return [
        read_scheduler(
            text,
            scheduler_name=options.scheduler_name,
            config=options.scheduler_config or config,
            manifests=_manifests(options),
            say=options.display.say,
        )
        for text in options.schedulers
    ]


def require_distinct(names: Sequence[str]) -> None:
    """Raise a `BenchError` if two schedulers have the same name."""
    if twice := next((name for name in names if names.count(name) > 1), None):
        raise BenchError(
            f"two schedulers are called {twice!r}: name one, as in --scheduler 'other=COMMAND'"
        )


def dump_of(file: Path) -> Dump:
    """Read the file of --cluster, or raise a `BenchError`."""
    try:
        return read_dump(file)
    except BadDump as problem:
        raise BenchError(str(problem)) from problem


def _manifests(options: BenchOptions) -> tuple[Object, ...]:
    if not options.scheduler_manifests:
        return ()
    try:
        objects = manifests(*options.scheduler_manifests)
    except InvalidScenario as problem:
        raise BenchError(f"--scheduler-manifests: {problem}") from problem
    if not objects:
        raise BenchError(
            "--scheduler-manifests: the files contain no objects; give files with Kubernetes "
            "manifests"
        )
    return objects


def live_targets(options: BenchOptions, workloads: Sequence[Workload]) -> list[list[LiveTarget]]:
    """Return the targets of each workload, one for each executable.

    Ask the user before a cluster that kactors did not start is used.

    Raises:
        BenchError: the kubeconfig or the scheduler is invalid, or options contradict each other.
    """
    if options.scheduler_config is not None and not options.schedulers:
        raise BenchError(
            "a live cluster has its own configuration: --scheduler-config needs --scheduler there"
        )
    for pid in options.pids:
        if not is_running(pid):
            raise BenchError(
                f"--pid: there is no process {pid} of this user; give the id of a running process "
                "that you own"
            )
    kubeconfig = None if options.kubeconfig is None else Kubeconfig.read(options.kubeconfig)
    cluster = LiveTarget(
        kubeconfig=kubeconfig,
        scheduler_name=options.scheduler_name or DEFAULT_NAME,
        manifests=_manifests(options),
        pids=options.pids,
        say=options.display.say,
    )
    targets = []
    for workload in workloads:
        schedulers = external_schedulers(options, workload.scheduler_file)
        require_distinct([scheduler.name for scheduler in schedulers])
        targets.append(
            [
                attrs.evolve(cluster, scheduler=program, scheduler_name=program.scheduler_name)
                for program in schedulers
            ]
            or [cluster]
        )
    if kubeconfig is not None:
        pods = max(workload.pods for workload in workloads)
        plan = f"create nodes without kubelets and {pods:,} or more pods, and remove them again"
        if options.schedulers:
            plan += f", and run {' and '.join(options.schedulers)} with the same credentials"
        _ask(options, kubeconfig, plan)
        options.display.say(
            f"All new objects get the label {LABEL}. If this command is killed, remove them with:\n"
            f"  kactors bench scheduler --kubeconfig {shlex.quote(str(options.kubeconfig))} "
            "--remove-leftovers"
        )
    return targets


def remove_leftovers(options: BenchOptions, file: Path) -> None:
    """Remove the objects that killed measurements have left in the cluster of a kubeconfig."""
    kubeconfig = Kubeconfig.read(file)
    _ask(options, kubeconfig, f"delete all objects with the label {LABEL}")
    count = run.remove_leftovers(kubeconfig)
    options.display.show(f"removed {count:,} objects with the label {LABEL}")


def _ask(options: BenchOptions, kubeconfig: Kubeconfig, plan: str) -> None:
    if options.yes or kubeconfig.is_of_kactors:
        return
    options.display.confirm(
        f"kactors did not start the cluster at {kubeconfig.server}. This command would {plan}."
    )
