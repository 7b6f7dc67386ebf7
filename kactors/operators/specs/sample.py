"""A sample whose spec is changed, and the clusters from which its runs continue."""

from typing import Final

import attrs

from kactors.operators.inputs.workloads import Subject
from kactors.operators.runs.observation import Observed
from kactors.operators.runs.stage import Stage, Stages
from kactors.operators.specs.changes import SpecChange
from kactors.operators.specs.checks import SpecChecks
from kactors.operators.specs.option_workloads import OptionWorkloads
from kactors.scenario.runner.run_environment import SHARED
from kactors.scenario.scenario import Scenario

#: The time that the cluster and the operator get to start, if the sample's pods never get ready.
_UNSETTLED_S: Final = 60


@attrs.define(eq=False)
class Sample:
    """A sample with its experiments; ``empty`` and ``full`` begin without it and with it.

    Attributes:
        settles: whether its pods become ready.
        options: derives workloads with faults; None if the sample gets none.
        unjudged: the changes that are only made to find such workloads.
        is_watched: whether its first copy has returned; None until that has begun.
        refused: the changes that the API server or a webhook has refused.
    """

    subject: Subject
    checks: SpecChecks
    observed: Observed
    empty: Scenario
    full: Scenario
    delay: float
    settles: bool
    options: OptionWorkloads | None
    unjudged: set[SpecChange]
    is_watched: bool | None = None
    refused: list[str] = attrs.Factory(list)

    def stage(self, stages: Stages, *, creates: bool) -> Stage:
        """Return the cluster for runs that create the sample, or for those that find it there."""
        # Another seed shows which values of a creation are random.
        if creates:
            return stages.of(self.empty, SHARED)
        if self.settles:
            return stages.of(self.full)
        stage = stages.of(attrs.evolve(self.full, come_up_s=_UNSETTLED_S))
        if not stage.environment.is_up and stage.environment.begin_unsettled():
            stage.environment.violations.clear()
        return stage
