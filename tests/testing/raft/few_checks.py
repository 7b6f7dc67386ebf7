"""The first checks for tests that go through many variations of one Raft."""

from kactors.testing.raft import Implementation
from kactors.testing.raft.checks.adapter_check import check_adapter, first_checks
from kactors.testing.raft.run import RaftOutcome
from kactors.testing.raft.schedules.schedule import fitted
from tests.seeds import usually


def failed_check(implementation: Implementation) -> RaftOutcome | None:
    """Run the checks without faults and with the leader's restart; in the nightly run, all."""
    calm, _, leader_restarts, *_ = checks = first_checks()
    chosen = usually((calm, leader_restarts), nightly=checks)
    return check_adapter(implementation, (fitted(check, implementation) for check in chosen))
