"""Makes the runs of a perturbation, each in a copy of this process."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial

import attrs

from kactors.operators.component import component_of
from kactors.operators.observation import Observation, Observed
from kactors.scenario.build import build_id
from kactors.scenario.oracles import ORACLES
from kactors.scenario.oracles.end_state import References, SameEnd
from kactors.scenario.runner.end_differences import Difference
from kactors.scenario.runner.end_state import EndState
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run import Options, failed_steps, prepare, resume, without_faults
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.scenario import Scenario


@attrs.frozen
class Trial:
    """The result of one run.

    Attributes:
        differences: those of its end from the ends without faults.
        ends: the ends without faults that are known after the run; they begin with its own if it
            had no faults.
        failed: the steps that were not carried out.
    """

    outcome: Outcome
    observed: Observed
    differences: tuple[Difference, ...]
    ends: list[EndState | None]
    failed: list[str]


def second_replica(name: str) -> str:
    """Return the name of a program's second replica, or of its pod."""
    return f"{name}-2"


@attrs.frozen
class Stage:
    """A started cluster, from which the runs that begin alike continue.

    Attributes:
        name: the name of the perturbed component.
    """

    environment: RunEnvironment
    observation: Observation
    name: str
    seed: int

    def run(self, scenario: Scenario, references: References | None = None) -> Trial:
        """Run a scenario; this uses up the cluster, so call it in a copy of the process.

        Args:
            references: the ends without faults; None if this run is the first of them.
        """
        environment = self.environment
        oracle = environment.oracles[-1]
        assert isinstance(oracle, SameEnd), oracle
        oracle.references = references
        with self.observation.output_kept():
            outcome = resume(environment, scenario, self.seed)
        ends = [oracle.state] if references is None else references.ends
        return Trial(
            outcome,
            self.observation.result(),
            tuple(oracle.differences),
            ends,
            failed_steps(environment),
        )

    def end_without_faults(
        self, scenario: Scenario, failed: Sequence[str], variant: int
    ) -> EndState | None:
        """Return the end of a varied run without faults; see `without_faults`."""
        with self.observation.output_kept():
            return without_faults(scenario, self.seed, variant, failed)


@contextmanager
def started(scenario: Scenario, name: str, seed: int) -> Iterator[Stage]:
    """Start a scenario's cluster with its workload, and observe the component with a name.

    Raises:
        UnknownComponent: the component is unknown.
    """
    component = component_of(scenario, name)
    hosts = (name, second_replica(name)) if component.sort == "program" else ()
    build_id()  # reads all sources: once here, instead of in each copy
    options = Options(oracles=(*ORACLES, partial(SameEnd, references=None)))
    with prepare(scenario, seed, options) as environment:
        observation = Observation(environment, component, hosts)
        with observation.output_kept():
            environment.come_up()
        yield Stage(environment, observation, name, seed)
