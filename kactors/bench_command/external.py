"""The options of ``kactors bench scheduler`` for other schedulers and for live clusters."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from kactors.bench.errors import BenchError
from kactors.bench_command.options import BenchOptions

if TYPE_CHECKING:
    from rich.table import Table

    from kactors.api.objects import Object
    from kactors.bench.config import Workload
    from kactors.bench.external import ExternalScheduler
    from kactors.bench.live.kubeconfig import Kubeconfig
    from kactors.bench.live.target import LiveTarget
    from kactors.bench.rounds import Earlier, Rounds


def external_schedulers(
    options: BenchOptions, config: Path | None = None
) -> list[ExternalScheduler]:
    """Return the executables of --scheduler; ``config`` is their file unless the options have one.

    Raises:
        BenchError: a command, its configuration or a manifest is invalid.
    """
    from kactors.bench.external import read_scheduler

    return [
        read_scheduler(
            text,
            scheduler_name=options.scheduler_name,
            config=options.scheduler_config or config,
            manifests=_manifests(options),
        )
        for text in options.schedulers
    ]


def _manifests(options: BenchOptions) -> tuple[Object, ...]:
    if not options.scheduler_manifests:
        return ()
    from kactors.scenario.errors import InvalidScenario
    from kactors.scenario.manifest_files import manifests

    try:
        objects = manifests(*options.scheduler_manifests)
    except InvalidScenario as problem:
        raise BenchError(f"--scheduler-manifests: {problem}") from problem
    if not objects:
        raise BenchError("--scheduler-manifests: the files contain no objects")
    return objects


def live_targets(options: BenchOptions, workloads: Sequence[Workload]) -> list[LiveTarget]:
    """Return the target of each workload; ask before a cluster that kactors did not start is used.

    Raises:
        BenchError: the kubeconfig or the scheduler is invalid, or options contradict each other.
    """
    from kactors.bench.external import DEFAULT_NAME
    from kactors.bench.live.kubeconfig import Kubeconfig
    from kactors.bench.live.owned import LABEL
    from kactors.bench.live.target import LiveTarget
    from kactors.bench.process_usage import is_running

    if len(options.schedulers) > 1:
        raise BenchError(
            "a live measurement takes one --scheduler: compare several with --json and --baseline"
        )
    if options.scheduler_config is not None and not options.schedulers:
        raise BenchError(
            "a live cluster has its own configuration: --scheduler-config needs --scheduler there"
        )
    for pid in options.pids:
        if not is_running(pid):
            raise BenchError(f"--pid: there is no process {pid} of this user")
    kubeconfig = None if options.kubeconfig is None else Kubeconfig.read(options.kubeconfig)
    targets = []
    for workload in workloads:
        scheduler = next(iter(external_schedulers(options, workload.scheduler_file)), None)
        name = scheduler.scheduler_name if scheduler else options.scheduler_name or DEFAULT_NAME
        targets.append(
            LiveTarget(
                kubeconfig=kubeconfig,
                scheduler=scheduler,
                scheduler_name=name,
                manifests=scheduler.manifests if scheduler else _manifests(options),
                pids=options.pids,
                say=options.display.say,
            )
        )
    if kubeconfig is not None:
        pods = max(workload.pods for workload in workloads)
        plan = f"create nodes without kubelets and {pods:,} or more pods, and remove them again"
        if options.schedulers:
            plan += f", and run {options.schedulers[0]} with the same credentials"
        _ask(options, kubeconfig, plan)
        options.display.say(
            f"All new objects get the label {LABEL}. If this command is killed, remove them with:\n"
            f"  kactors bench scheduler --kubeconfig {shlex.quote(str(options.kubeconfig))} "
            "--remove-leftovers"
        )
    return targets


def remove_leftovers(options: BenchOptions, file: Path) -> None:
    """Remove the objects that killed measurements have left in the cluster of a kubeconfig."""
    from kactors.bench.live import run
    from kactors.bench.live.kubeconfig import Kubeconfig
    from kactors.bench.live.owned import LABEL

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


def live_table(results: Sequence[Rounds], earlier: Earlier) -> Table:
    """Return a table with one row for each workload of a live measurement."""
    from rich.box import SIMPLE_HEAD
    from rich.table import Table

    table = Table(
        title="pods scheduled per second (live)",
        box=SIMPLE_HEAD,
        padding=(0, 1, 0, 0),
        caption_justify="left",
    )
    table.add_column("workload", overflow="fold")
    for name in ("pods", "pods/s", "with\nEvents", "CPU s", "meter's\nCPU s", "p99\nwait s"):
        table.add_column(name, justify="right")
    notes = []
    for result in results:
        record = result.typical
        if record.throughput is None or not record.throughput.count:
            continue
        table.add_row(
            record.workload.title,
            f"{record.throughput.count:,}",
            f"{record.rate:,.0f}",
            f"{record.rate_with_events:,.0f}" if record.rate_with_events else "-",
            f"{record.cpu_seconds:,.1f}" if record.cpu_seconds else "-",
            f"{record.meter_cpu_seconds:,.1f}" if record.meter_cpu_seconds else "-",
            f"{record.waits.milliseconds()['Perc99'] / 1000:,.2f}",
        )
        if not record.cpu_seconds:
            notes.append("For the CPU time, name the control plane's processes with --pid.")
        if earlier:
            notes.append(result.compared_in_words(earlier))
    table.caption = "\n".join(dict.fromkeys(notes)) or None
    return table
