"""Planted bugs, and the search for each with a scenario.

The corpus is beside the tests (``tests/corpus``), not in production code. Each entry is a bug that
was found in a real system, as a minimal change of our code, with a scenario that triggers it and
the oracle that it violates. A bug is *caught* if some seed violates exactly that oracle, the run
can be shrunk, its replay file fails again each time, and the same file passes without the bug.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager
from functools import partial
from itertools import islice
from pathlib import Path

import attrs

from kactors.console.safe_output import replace_file
from kactors.scenario.campaigns.shrink import RUNS_MAX, shrink
from kactors.scenario.detail import with_detail
from kactors.scenario.errors import NothingPlanted
from kactors.scenario.loader import load
from kactors.scenario.replay import replay_source
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run import Options, run
from kactors.scenario.scenario import Scenario
from kactors.scenario.storms.selection import with_only_faults
from kactors.scenario.storms.storm import storm_fault_names
from kactors.search.failure_files import slug_of
from kactors.search.planting_modules import planting_modules
from kactors.search.run_summary import cpu_s

#: The number of times that a replay file has to fail again.
REPLAYS = 3


@attrs.frozen(kw_only=True)
class Planted:
    """A known bug of Kubernetes or etcd, as a change of the code.

    Attributes:
        id: where it was found, such as ``k8s#59848``; with a word after it if one is two bugs.
        mechanism: what it does wrong, in a sentence.
        breaks: the promise that is broken: a violation's signature, or its beginning.
        scenario: the file that shows it.
        apply: a context in which our code has it.
        reference: compare the end with that of the run without faults.
        component: that is perturbed in the scenario, which then needs no faults of its own; empty
            to try seeds.
    """

    id: str
    mechanism: str
    breaks: str
    scenario: Path
    apply: Callable[[], AbstractContextManager[None]] = attrs.field(repr=False)
    reference: bool = False
    component: str = ""

    def is_shown_by(self, outcome: Outcome) -> bool:
        """Return whether a run violates the same invariant as this bug."""
        return outcome.signature.startswith(self.breaks)


@attrs.frozen(kw_only=True)
class Catch:
    """The result of the search for one bug.

    Attributes:
        component: that was perturbed; empty if seeds were tried.
        seed: the first that shows it; None if none does.
        runs: how many it took to find it.
        signature, text: of what was found; empty if nothing was.
        faults: how many the plan of the run that was found has; and
        shrunk_faults: how many are left of them.
        shrink_runs: how many runs that took.
        replayed: how often the replay file failed in the same way, of `REPLAYS`.
        holds_without: without the bug, the same file holds.
        source: of the replay file.
        detail: the level of detail of the run that was found; empty if none was.
    """

    id: str
    mechanism: str
    breaks: str
    scenario: str
    component: str = ""
    seed: int | None = None
    runs: int
    signature: str = ""
    text: str = ""
    faults: int | None = None
    shrunk_faults: int | None = None
    shrink_runs: int = 0
    replayed: int = 0
    holds_without: bool = False
    source: str = attrs.field(default="", repr=False)
    detail: str = ""
    cpu_s: float

    @property
    def caught(self) -> bool:
        """True if the bug was found, and its replay file fails only with the bug."""
        return self.seed is not None and self.replayed == REPLAYS and self.holds_without


@attrs.frozen
class Limits:
    """The limits of the search for one bug.

    Attributes:
        runs: the maximum number of runs; None for all seeds, and all plans of each.
        faults: the only faults to inject: those of storms, and the patterns of perturbed
            components. A bug is missed if none of them is for its kind of search.
    """

    runs: int | None = None
    faults: tuple[str, ...] = ()


#: Searches for a bug by perturbing its component. It returns the number of runs, and the first that
#: shows the bug.
Perturb = Callable[[Planted, Limits, Scenario, Iterable[int]], tuple[int, Outcome | None]]


def load_planted(package: str) -> tuple[Planted, ...]:
    """Import the modules of a package, and return their planted bugs in order.

    Raises:
        NothingPlanted: the package does not exist, or contains no planted bugs.
    """
    modules = planting_modules(package, "PLANTED", NothingPlanted)
    return tuple(planted for module in modules for planted in getattr(module, "PLANTED", ()))


def catching(
    planted: Planted,
    seeds: Iterable[int],
    folder: Path,
    *,
    perturb: Perturb,
    runs_max: int = RUNS_MAX,
    detail: str | None = None,
    limits: Limits | None = None,
) -> Iterator[Catch]:
    """Search for a planted bug, then shrink and replay the failing run; yield each result.

    Yields two results: the first once the bug is found, with its replay file written, or is not
    found; the second when everything is done.

    Args:
        seeds: the seeds, which are tried in order.
        folder: the folder for the replay file.
        perturb: the search for a bug that names a component; see `kactors.operators.planted_bugs`.
        runs_max: the maximum number of runs for shrinking; 1 to keep the run as it was found.
        detail: the level of detail; by default that of the bug's scenario.

    Raises:
        BrokenFile: the scenario cannot be run.
    """
    began = cpu_s()
    loaded = load(planted.scenario)
    loaded = attrs.evolve(loaded, scenario=with_detail(loaded.scenario, detail))
    bench = _Bench(planted, limits or Limits())
    search = partial(perturb, planted, bench.limits) if planted.component else bench.try_seeds
    runs, failure = search(loaded.scenario, seeds)
    missed = Catch(
        id=planted.id,
        mechanism=planted.mechanism,
        breaks=planted.breaks,
        scenario=planted.scenario.stem,
        component=planted.component,
        runs=runs,
        cpu_s=cpu_s() - began,
    )
    if failure is None:
        yield missed
        yield missed
        return
    path = folder / f"{planted.scenario.stem}_{slug_of(planted.id)}.py"
    faults = len(failure.scenario.plan)

    def keep(outcome: Outcome) -> Catch:
        """Write the replay file of a run, and return the result."""
        text = outcome.violations[0].text
        source = replay_source(
            loaded,
            outcome.scenario,
            outcome.seed,
            f"{planted.id}: {text}",
            reference=bench.compares,
        )
        path.parent.mkdir(parents=True, exist_ok=True)
        replace_file(path, source)
        return attrs.evolve(
            missed,
            seed=outcome.seed,
            signature=outcome.signature,
            text=text,
            source=source,
            faults=faults,
            detail=outcome.detail,
        )

    yield keep(failure)
    failing = failure.scenario if planted.component or bench.limits.faults else loaded.scenario
    small = shrink(failing, failure.seed, runs_max=runs_max, attempt=bench.because_of_bug)
    if small is None:  # it fails without the bug, too
        path.unlink()
        yield missed
        return
    caught = keep(small.outcome)
    again = load(path).scenario
    replays = [bench.with_bug(again, failure.seed) for _ in range(REPLAYS)]
    yield attrs.evolve(
        caught,
        shrunk_faults=len(small.scenario.plan),
        shrink_runs=small.runs,
        replayed=sum(replay.digest == small.outcome.digest for replay in replays),
        holds_without=not bench.without_bug(again, failure.seed).violations,
        cpu_s=cpu_s() - began,
    )


@attrs.frozen
class _Bench:
    """Runs scenarios with and without a bug."""

    planted: Planted
    limits: Limits

    @property
    def compares(self) -> bool:
        """True if the end of a run is compared with that of the run without faults."""
        return self.planted.reference or bool(self.planted.component)

    def try_seeds(self, scenario: Scenario, seeds: Iterable[int]) -> tuple[int, Outcome | None]:
        """Return the number of seeds tried, and the first run that shows the bug."""
        runs = 0
        if self.limits.faults:
            faults = [name for name in self.limits.faults if name in storm_fault_names()]
            if not faults:
                return runs, None
            scenario = with_only_faults(scenario, faults)
        for seed in islice(seeds, self.limits.runs):
            runs += 1
            outcome = self.with_bug(scenario, seed)
            if self.planted.is_shown_by(outcome):
                return runs, outcome
        return runs, None

    def with_bug(self, scenario: Scenario, seed: int) -> Outcome:
        """Run a scenario with the bug."""
        with self.planted.apply():
            return self.without_bug(scenario, seed)

    def without_bug(self, scenario: Scenario, seed: int) -> Outcome:
        """Run a scenario without the bug."""
        return run(scenario, seed, Options(reference=self.compares))[0]

    def because_of_bug(self, scenario: Scenario, seed: int) -> Outcome:
        """Run a scenario with the bug; ignore a failure that also occurs without it."""
        outcome = self.with_bug(scenario, seed)
        if outcome.violations and self.without_bug(scenario, seed).violations:
            return attrs.evolve(outcome, violations=())
        return outcome
