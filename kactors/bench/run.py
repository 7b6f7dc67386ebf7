"""Execution of one workload in one of the benchmark modes."""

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

METERS: Final = (ALGORITHM, "end-to-end", LIVE)


def _measure(
    record: WorkloadRecord, progress: Progress, seed: int, masters: int, settings: Settings
) -> None:
    if record.meter == ALGORITHM:
        if record.baseline is None:
            record.baseline = plain_form(record.workload, seed=seed, settings=settings)
        AlgorithmRun(record, progress, seed=seed, settings=settings).run()
    elif record.meter == "end-to-end":
        EndToEndRun(record, progress, seed=seed, masters=masters, settings=settings).run()
    elif record.meter == LIVE:
        from kactors.bench.meters.live.run import run_live  # other meters need no HTTP
        from kactors.bench.meters.live.target import LiveTarget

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
    """Run a workload, and return violations in the placement of its pods.

    Args:
        record: contains the workload, and receives the results even if the run is interrupted.
        progress: called with the progress.
        seed: the seed of all random decisions.
        masters: the number of control plane nodes, in the modes ``end-to-end`` and ``live``.
        settings: the scheduler's configuration and plugins; by default those of the workload.
    """
    problems, workload, settings = [], record.workload, settings or Settings()
    try:
        record.warnings += [*settings.notes, *workload.warnings(settings.open_gates(workload))]
        preload()  # or imports would be measured
        with frozen_heap():
            _measure(record, progress, seed, masters, settings)
    except BenchError as problem:
        problems.append(Notice("workload-failed", str(problem)))
    if record.complete and not (record.throughput and record.throughput.count):
        note = "no pod was scheduled during the measurement, so it has no result"
        record.warnings.append(unmeasured("throughput", note))
    threshold = threshold_of(workload, record.meter)
    if workload.threshold and not threshold:
        note = (
            "the threshold was not checked, because it is meant for a scheduler with an API "
            f"server: use --meter live, or select the metric {PER_CPU_SECOND} for it"
        )
        record.warnings.append(unmeasured("threshold-meter", note))
    elif threshold and not any(map(workload.selector.matches, record.items())):
        note = f"the threshold was not checked: there is no result for {workload.selector.metric}"
        record.warnings.append(unmeasured("threshold-metric", note))
    missed = missed_thresholds(record.items(), threshold, workload.selector)
    return [*problems, *violations(record), *(Notice("threshold-missed", text) for text in missed)]
