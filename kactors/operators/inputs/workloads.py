"""A workload of a campaign."""

from collections.abc import Callable, Iterable, Sequence
from typing import Protocol

import attrs

from kactors.api.objects import Object
from kactors.operators.runs.observation import Observed
from kactors.scenario.assertions.goals import Goal
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.steps import Step


class ScenarioMaker(Protocol):
    """Makes scenarios with one sample."""

    def __call__(
        self, name: str, steps: Sequence[Step], goals: Sequence[Goal] = (), *, creates: bool
    ) -> Scenario:
        """Return a scenario; unless its steps create the sample, that exists at time 0."""
        ...


@attrs.frozen
class Subject:
    """A sample whose spec is changed.

    Attributes:
        stored: the sample as the cluster has it, with its defaults.
        companions: the samples that are created before it.
        schema: the schema of its spec.
        resource: the name of its resource, as steps take it.
        is_wanted: returns whether a workload with a name is to be tested.
        created: the resources and names of the objects that its creation brings.
    """

    sample: Object
    stored: Object
    companions: tuple[Object, ...]
    schema: Object
    resource: str
    scenario: ScenarioMaker
    is_wanted: Callable[[str], bool]
    created: frozenset[tuple[str, str]] = frozenset()


@attrs.frozen
class Remedy:
    """Something that may get an operator further with a sample.

    Attributes:
        text: a sentence that says what was changed.
        make: returns the changed workload, and a function to call if it replaces the other.
    """

    text: str
    make: Callable[[], tuple["Workload", Callable[[], None]]]


@attrs.frozen
class Workload:
    """A scenario to perturb.

    Attributes:
        since_s: earlier moments are not perturbed, because another workload has them, too.
        further: derives more workloads from the run without faults.
        needs_writes: whether it is an error if the component changes nothing without faults.
        known: the resources and names of objects whose creation another workload has, too.
        undoes: whether a component that misses a step and the next one has nothing new to do.
        subject: derives the sample for the pattern ``spec`` from the run without faults.
        remedies: derives remedies from that run, if there was one, and the reason for its failure.
        is_variant: whether it is only tested if the component does something new in it.
        affects: the resources of which its steps should create or change one; empty for any.
    """

    scenario: Scenario
    since_s: float = 0.0
    further: Callable[[Observed], Iterable["Workload"]] = lambda _: ()
    needs_writes: bool = False
    known: frozenset[tuple[str, str]] = frozenset()
    undoes: bool = False
    subject: Callable[[Observed], Subject | None] = lambda _: None
    remedies: Callable[[Observed | None, str], Iterable[Remedy]] = lambda *_: ()
    is_variant: bool = False
    affects: tuple[str, ...] = ()
