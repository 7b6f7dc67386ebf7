"""The options of ``kactors bench scheduler``, which its workloads and its traces share."""

from __future__ import annotations

from abc import ABC, abstractmethod
from pathlib import Path
from typing import IO, Final

import attrs
lazy from rich.table import Table

from kactors.bench.errors import BenchError
from kactors.console.safe_output import is_stdout
from kactors.search.display import Display
lazy from kactors.api.features import MINOR
lazy from kactors.bench.results.comparison import ROUNDS_ENOUGH, can_differ
lazy from kactors.bench.settings import Settings, load_plugin
lazy from kactors.bench.workloads.config import ignored_settings, read_scheduler_config
lazy from kactors.search.runner import Runner

#: The percentage by which a result may be worse than the baseline. Between two calls a machine's
#: speed can drift by a few percent in all rounds alike, which no statistical test can tell.
TOLERANCE: Final = 10
#: The defaults of the options.
NODES: Final = 500
PODS: Final = 1000
UPSTREAM_FILTER: Final = "performance"
NODE_SIZE: Final = "cpu=64,memory=256Gi,gpu=8"
GENERATED_NODES: Final = 100
GENERATED_PODS: Final = 10_000
#: A difference that is pure chance survives so many shifts once in 32 times.
SHIFTS: Final = 5


class BenchDisplay(Display, ABC):
    """The terminal of a benchmark."""

    @abstractmethod
    def show(self, result: str | Table) -> None:
        """Print a result."""

    @abstractmethod
    def confirm(self, text: str) -> None:
        """Ask whether the user agrees to a plan, and end the command unless they do."""


@attrs.frozen(kw_only=True)
class BenchOptions:
    """The values of the options; the help of the command describes them."""

    display: BenchDisplay
    runner: Runner
    nodes: int | None
    pods: int | None
    case: str | None
    config: Path | None
    workload: str | None
    label_filter: str | None
    listed: bool
    traces: tuple[Path, ...]
    generate: str | None
    trace_format: str | None
    columns: tuple[str, ...]
    policies: tuple[str, ...]
    ties: str | None
    shifts: int | None
    share_gpus: bool
    inflate: str | None
    node_size: str | None
    speedup: float | None
    until: str | None
    priorities: tuple[str, ...]
    cluster: Path | None
    scheduler_config: Path | None
    plugins: tuple[str, ...]
    kubernetes: str | None
    schedulers: tuple[str, ...]
    scheduler_name: str | None
    scheduler_manifests: tuple[Path, ...]
    kubeconfig: Path | None
    yes: bool
    pids: tuple[int, ...]
    remove_leftovers: bool
    meter: str
    masters: int
    seed: int
    rounds: int
    baseline: Path | None
    fail_on_regression: bool
    tolerance: int | None
    profile: bool
    report: IO[str] | None
    json_file: IO[str] | None
    csv_file: IO[str] | None
    pods_csv_file: IO[str] | None

    @property
    def takes_stdout(self) -> bool:
        """Whether one of the files is standard output, which then must contain nothing else."""
        return any(map(is_stdout, (self.report, self.json_file, self.csv_file, self.pods_csv_file)))

    @property
    def tolerated_share(self) -> float:
        """The share by which a result may be worse than the baseline."""
        return (TOLERANCE if self.tolerance is None else self.tolerance) / 100

    @property
    def minor(self) -> int:
        """The second number of the chosen release of Kubernetes."""
        return MINOR if self.kubernetes is None else int(self.kubernetes.partition(".")[2])

    def settings(self) -> Settings:
        """Return the scheduler's configuration and plugins.

        Raises:
            BenchError: the configuration is invalid, or a plugin cannot be imported.
        """
        file = self.scheduler_config
        return Settings(
            config=None if file is None else read_scheduler_config(file),
            notes=() if file is None or self.schedulers else ignored_settings(file),
            plugins=tuple(map(load_plugin, self.plugins)),
            profile=self.profile,
            minor=self.minor,
        )

    def require_rounds(self, name: str, before: int) -> None:
        """Refuse a check for regressions that could never fail.

        Args:
            name: the workload or the policy.
            before: the number of its rounds in the baseline.

        Raises:
            BenchError: the baseline lacks it, or there are too few rounds.
        """
        if self.fail_on_regression and not before:
            raise BenchError(f"the baseline has no results for {name}: record it again")
        if self.fail_on_regression and not can_differ(before, self.rounds):
            raise BenchError(
                f"--fail-on-regression cannot tell a regression of {name} from noise with {before} "
                f"earlier and {self.rounds} new rounds: use --rounds {ROUNDS_ENOUGH} for both"
            )
