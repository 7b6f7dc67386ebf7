"""Scheduler benchmarks: run workloads of upstream's scheduler_perf, or replay traces."""

from typing import TYPE_CHECKING

from kactors.interpreter.exports import export_on_demand

if TYPE_CHECKING:
    from kactors.bench.results.record import WorkloadRecord as WorkloadRecord
    from kactors.bench.run import run_workload as run_workload
    from kactors.bench.settings import ReplayPlugin as ReplayPlugin
    from kactors.bench.settings import Settings as Settings
    from kactors.bench.traces.events import make_node as make_node
    from kactors.bench.traces.gpu_sharing import GPU_MILLI as GPU_MILLI
    from kactors.bench.traces.gpu_sharing import GpuScorePlugin as GpuScorePlugin
    from kactors.bench.traces.gpu_sharing import share_gpus as share_gpus
    from kactors.bench.traces.inflation import Inflation as Inflation
    from kactors.bench.traces.readers.loading import load_trace as load_trace
    from kactors.bench.traces.results.comparing import Comparison as Comparison
    from kactors.bench.traces.results.meter import PodRecord as PodRecord
    from kactors.bench.traces.simulation.policies import Policy as Policy
    from kactors.bench.workloads.cases import workload_of as workload_of
else:
    export_on_demand(__name__)
