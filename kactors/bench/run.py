"""Runs one workload of ``kactors bench``, and checks its results.

A *workload* is a test case in the format of Kubernetes' scheduler_perf: a list of operations that
create nodes and pods, and optionally a *threshold*, such as a minimum number of pods per second. A
*meter* runs the workload and measures how fast its pods are scheduled. There are three:

- ``algorithm`` calls the code of kactors' scheduler directly, without a cluster.
- ``end-to-end`` runs a whole simulated control plane in this process.
- ``live`` sends real requests to an API server, and so can measure any scheduler.

The caller creates a `WorkloadRecord`, which names the workload and the meter. The meter writes its
results into that record while it runs, so they survive an interrupt. Findings and warnings are
`Notice` objects, which have a stable code and a text.
"""

from typing import Final

from kactors.bench.errors import BenchError
from kactors.bench.meters.algorithm import AlgorithmRun, plain_form
from kactors.bench.meters.end_to_end import EndToEndRun
from kactors.bench.notices import unmeasured
from kactors.bench.progress import Progress
from kactors.bench.results.invariants import violations
from kactors.bench.results.record import LIVE, WorkloadRecord
from kactors.bench.settings import Settings
from kactors.bench.workloads.thresholds import (
    ALGORITHM,
    PER_CPU_SECOND,
    missed_thresholds,
    threshold_of,
)
from kactors.evidence.notice import Notice
from kactors.interpreter.garbage import frozen_heap
from kactors.interpreter.preloading import preload
lazy from kactors.bench.meters.live.run import run_live
lazy from kactors.bench.meters.live.target import LiveTarget

_END_TO_END: Final = "end-to-end"
METERS: Final = (ALGORITHM, _END_TO_END, LIVE)


def _measure(
    record: WorkloadRecord, progress: Progress, seed: int, masters: int, settings: Settings
) -> None:
    """Run the record's workload with the record's meter."""
    if record.meter == ALGORITHM:
        if record.baseline is None:
            # For comparison, the report shows the speed without the scheduler's vectorized code.
            record.baseline = plain_form(record.workload, seed=seed, settings=settings)
        AlgorithmRun(record, progress, seed=seed, settings=settings).run()
    elif record.meter == _END_TO_END:
        EndToEndRun(record, progress, seed=seed, masters=masters, settings=settings).run()
    elif record.meter == LIVE:
        run_live(record, progress, settings.target or LiveTarget(), masters)
    else:
        raise BenchError(f"there is no meter {record.meter!r}: choose from {', '.join(METERS)}")


def run_workload(
    record: WorkloadRecord,
    progress: Progress,
    *,
    seed: int = 0,
    masters: int = 1,
    settings: Settings | None = None,
) -> list[Notice]:
    """Run a workload; return the findings, which are empty if all is well.

    A finding is an error that ended the run, a pod whose placement breaks a rule, or a missed
    threshold. Warnings are added to ``record.warnings``.

    Args:
        record: contains the workload, and receives the results even if the run is interrupted.
        progress: called now and then with the number of measured pods that are scheduled.
        seed: the seed of all random decisions.
        masters: the number of control plane nodes, for the meters ``end-to-end`` and ``live``.
        settings: the scheduler's configuration and plugins; by default those of the workload.
    """
    workload = record.workload
    settings = settings or Settings()
    findings = []
    try:
        feature_gates = settings.open_gates(workload)
        record.warnings += [*settings.notes, *workload.warnings(feature_gates)]
        # Neither imports nor the garbage collector's passes over old objects should be measured.
        preload()
        with frozen_heap():
            _measure(record, progress, seed, masters, settings)
    except BenchError as problem:
        findings.append(Notice("workload-failed", str(problem)))
    if record.complete and not (record.throughput and record.throughput.count):
        text = (
            "no pod was scheduled during the measurement, so it has no result: check that the "
            "workload measures pods that fit on its nodes"
        )
        record.warnings.append(unmeasured("throughput", text))
    missed = _check_threshold(record)
    return [*findings, *violations(record), *missed]


def _check_threshold(record: WorkloadRecord) -> list[Notice]:
    """Return a finding for each result that misses the threshold; warn if it cannot be checked."""
    workload = record.workload
    selector = workload.selector  # selects the results to which the threshold applies
    threshold = threshold_of(workload, record.meter)  # None if it does not apply to this meter
    if workload.threshold and not threshold:
        text = (
            "the threshold was not checked, because it is meant for a scheduler with an API "
            f"server: use --meter live, or select the metric {PER_CPU_SECOND} for it"
        )
        record.warnings.append(unmeasured("threshold-meter", text))
    elif threshold and not any(map(selector.matches, record.items())):
        text = (
            f"the threshold was not checked: there is no result for {selector.metric}; choose "
            "another metric in the workload's thresholdMetricSelector"
        )
        record.warnings.append(unmeasured("threshold-metric", text))
    missed = missed_thresholds(record.items(), threshold, selector)
    return [Notice("threshold-missed", text) for text in missed]
