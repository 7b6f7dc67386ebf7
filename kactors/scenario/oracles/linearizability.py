"""The oracle for the API: responses must be linearizable."""

from typing import ClassVar

from kactors.scenario.oracle import Oracle
lazy from kactors.checking.linearizability import check
lazy from kactors.testing.evidence import history_decided


class Linearizability(Oracle):
    """Reads and writes of the API by clients are linearizable.

    A history that cannot be decided within the checker's budget makes the run inconclusive.

    Source: Herlihy and Wing, Linearizability, TOPLAS 12(3), 1990; `kactors.checking`.
    """

    name: ClassVar[str] = "linearizability"

    def finish(self, *, converged: bool) -> None:
        """Check the complete history."""
        del converged
        verdict = check(self.scene.operations, more_symptoms=True)
        if self.scene.operations:
            self.scene.evidence.append(history_decided(verdict.undecided))
        for failure in verdict.failures:
            wrong = failure.blocked
            self.object_to(
                f"the history of the API is not linearizable: {failure.symptom}",
                f"The API contradicted itself: {wrong.client} asked for {wrong.action} and was "
                f"told {wrong.answer}, though by its other answers "
                f"{failure.state}; a write was lost, or a read was outdated",
            )
