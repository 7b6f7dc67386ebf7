"""Scheduler benchmarks: run workloads of upstream's scheduler_perf, or replay traces."""

from kactors.interpreter.exports import declare_exports
lazy from kactors.bench.results.record import WorkloadRecord as WorkloadRecord
lazy from kactors.bench.run import run_workload as run_workload
lazy from kactors.bench.settings import ReplayPlugin as ReplayPlugin
lazy from kactors.bench.settings import Settings as Settings
lazy from kactors.bench.traces.events import make_node as make_node
lazy from kactors.bench.traces.gpu_sharing import GPU_MILLI as GPU_MILLI
lazy from kactors.bench.traces.gpu_sharing import GpuScorePlugin as GpuScorePlugin
lazy from kactors.bench.traces.gpu_sharing import share_gpus as share_gpus
lazy from kactors.bench.traces.inflation import Inflation as Inflation
lazy from kactors.bench.traces.readers.loading import load_trace as load_trace
lazy from kactors.bench.traces.results.comparing import Comparison as Comparison
lazy from kactors.bench.traces.results.meter import PodRecord as PodRecord
lazy from kactors.bench.traces.simulation.policies import Policy as Policy
lazy from kactors.bench.workloads.cases import workload_of as workload_of

declare_exports(globals())
