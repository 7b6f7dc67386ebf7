"""Boots a cluster once for all installations of a check that need the same nodes."""

from collections.abc import Callable
from contextlib import ExitStack

from kactors.forks.forked_process import Death, Progress, in_copy_with_progress
from kactors.resilience.runs.shortcuts import allows_shortcuts
from kactors.scenario.runner.convergence import unready
from kactors.scenario.runner.run import Options, prepare
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.scenario import Scenario


class Boots:
    """Keeps the latest cluster as it was before its workload, until `close`."""

    def __init__(self) -> None:
        self._open = ExitStack()
        self._kept: RunEnvironment | None = None
        self._progress: Progress = lambda _: False

    def close(self) -> None:
        """End the cluster."""
        self._kept = None
        self._open.close()

    def use[T](
        self,
        scenario: Scenario,
        seed: int,
        work: Callable[[RunEnvironment, Progress], T],
        progress: Progress,
    ) -> T | Death:
        """Call a function with the cluster of a scenario, which is yet to come up.

        The function may run in a fork, so it has to use the progress that it is given.
        """

        def in_cluster(own_progress: Progress) -> T:
            self._progress = own_progress
            environment.scenario = scenario
            if environment is self._kept:
                environment.apply_workload()
            return work(environment, own_progress)

        self._progress = progress
        if not allows_shortcuts(scenario):  # the files of real programs are not forked with them
            self.close()
            with self._prepared(scenario, seed) as environment:
                return in_cluster(progress)
        environment = self._booted(scenario, seed)
        return in_copy_with_progress(in_cluster, progress)

    def _booted(self, scenario: Scenario, seed: int) -> RunEnvironment:
        kept = self._kept
        if kept and (kept.scenario.topology, kept.seed) == (scenario.topology, seed):
            return kept
        self.close()
        environment = self._open.enter_context(self._prepared(scenario, seed))
        # If the boot fails, `come_up` reports why.
        with environment.bugs_found():
            while not environment.ends and environment.world.time < scenario.come_up_s:
                if not any(unready(environment.second())):
                    self._kept = environment
                    break
        return environment

    def _prepared(self, scenario: Scenario, seed: int) -> RunEnvironment:
        def is_interrupted(environment: RunEnvironment) -> bool:
            return not environment.is_up and self._progress("installing")

        # The oracles check Kubernetes itself, which is not under test here.
        environment = prepare(scenario, seed, Options(oracles=(), each_second=is_interrupted))
        environment.keeps_samples = False
        return environment
