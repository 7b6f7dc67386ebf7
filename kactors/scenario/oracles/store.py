"""The oracle for etcd: all members have the same history, even after restarts."""

from typing import ClassVar

from kactors.scenario.oracle import Oracle


class StoreAgreement(Oracle):
    """All members of etcd have the same history.

    Source: State Machine Safety of the Raft paper, figure 3, at the level of what is stored; etcd's
    hash check (``etcd#13766``, revisions that diverge after a crash).
    """

    name: ClassVar[str] = "store agreement"

    def look(self) -> None:
        """Report the first contradiction."""
        contradictions = self.scene.truth.contradictions
        if contradictions:
            self.object_to("members disagree", contradictions[0].text)

    def finish(self, *, converged: bool) -> None:
        """Report the first contradiction, if there is one by the end."""
        del converged
        self.look()
