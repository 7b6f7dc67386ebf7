"""The interface of oracles, which check the invariants of a run.

An oracle reads the true state and the state of components. It never sends a message. For a
violation it reports a `Finding` instead of raising an exception.
"""

from collections.abc import Callable, Sequence
from typing import ClassVar

import attrs

from kactors.checking.operation import Operation
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Evidence
from kactors.interpreter import classes
from kactors.scenario.runner.ground_truth import GroundTruth
lazy from kactors.cluster.simulated import SimulatedCluster


@classes.frozen
class Finding:
    """A violated invariant.

    Attributes:
        signature: what identifies the violation when its details change: which promise, not which
            object or when. Findings with equal oracles and signatures are one bug.
        text: a description of the promise and of its violation.
        at_ns: true time.
    """

    oracle: str
    signature: str
    text: str
    at_ns: int


@classes.define(eq=False)
class Scene:
    """The access of oracles to a run: the cluster, the ground truth, and the core hosts.

    Attributes:
        cluster: the cluster, with the observer that oracles may use.
        truth: the stored objects.
        report: takes findings.
        core: the hosts that must be well in the end; others may stay broken for good. It is drawn
            when the cluster has come up.
        operations: the operations of API clients so far.
        limits_met: notices about checks that could not be completed.
        evidence: what the checks need for a pass.
        must_settle: whether a cluster that does not settle in the end is a violation.
    """

    cluster: "SimulatedCluster"
    truth: GroundTruth
    report: Callable[[Finding], None]
    core: Sequence[str]
    operations: list[Operation] = attrs.field(factory=list)
    limits_met: list[Notice] = attrs.field(factory=list)
    evidence: list[Evidence] = attrs.field(factory=list)
    must_settle: bool = True

    @property
    def now_ns(self) -> int:
        """True time."""
        return self.cluster.world.simulation.kernel.now_ns


class Oracle:
    """Checks one invariant during a run; created before the cluster starts.

    Attributes:
        name: the name in findings.
        needs_exact: whether it reads what only the level of detail ``exact`` has, such as the logs
            of etcd's members; a run with it is then exact.
        awaits_clients: whether `waits` is true while a client of the API has outdated data. Such a
            client may be backing off, so a settled cluster then runs beyond ``converge_s``.
    """

    name: ClassVar[str]
    needs_exact: ClassVar[bool] = False
    awaits_clients: ClassVar[bool] = False

    def __init__(self, scene: Scene) -> None:
        self.scene = scene

    def object_to(self, signature: str, text: str) -> None:
        """Report a violation at the present time."""
        self.scene.report(Finding(self.name, signature, text, self.scene.now_ns))

    def look(self) -> None:
        """Check the cluster; called once in each virtual second."""

    def needs_more_time(self) -> bool:
        """Return whether the run should go on although ``converge_s`` is over."""
        return False

    def waits(self) -> bool:
        """Return whether the run must continue before `finish` can be called.

        This is called when the cluster has settled. While any oracle waits, the run continues, up
        to its time limit.
        """
        return False

    def finish(self, *, converged: bool) -> None:
        """Check the cluster at the end of the run.

        Args:
            converged: whether the cluster was healed and has settled. Otherwise only invariants
                that always apply are checked.
        """
