"""The fault budget, which keeps a quorum of masters running.

Source: TigerBeetle's ``ClusterFaultAtlas``: never as many copies faulty at once as a quorum needs.
"""

from collections.abc import Sequence

import attrs

__all__ = ["FaultBudget"]

#: Time after its restart for which a master does not count towards the quorum.
_RECOVERY_S = 15.0


@attrs.frozen
class _Claim:
    host: str
    begin_s: float
    end_s: float
    alone: bool
    forgets: bool


class FaultBudget:
    """Grants permission for faults that take masters down.

    Args:
        unlimited: whether any number of masters may be down. Even then, exclusive claims are
            respected, and one master keeps its disk, because the members would otherwise create a
            new cluster.
    """

    def __init__(self, masters: Sequence[str], *, unlimited: bool = False) -> None:
        self._minority = (len(masters) - 1) // 2
        self._masters = tuple(masters)
        self.unlimited = unlimited
        self._claims: list[_Claim] = []

    def permits(
        self,
        host: str,
        begin_s: float,
        end_s: float,
        *,
        alone: bool = False,
        forgets: bool = False,
        past_quorum: bool = False,
    ) -> bool:
        """Reserve a time span in which a host is down; return False if that is not permitted.

        At most a minority of masters may be down at any time, but any number of nodes.

        Args:
            host: the host.
            begin_s: the beginning of the span.
            end_s: the end of the span.
            alone: whether no other fault may take the host down in the meantime. This is necessary
                for corrupted disks: a member that restarts with one may break its promises.
            forgets: whether the host loses its disk, and so its vote. Only a minority may ever do
                that or, without a limit, all but one.
            past_quorum: whether the purpose of the fault is to take the quorum down.
        """
        if host not in self._masters:
            return True
        claim = _Claim(host, begin_s, end_s + _RECOVERY_S, alone, forgets)
        overlapping = [
            other
            for other in self._claims
            if other.begin_s < claim.end_s and claim.begin_s < other.end_s
        ]
        if any(other.host == host and (alone or other.alone) for other in overlapping):
            return False
        if not past_quorum and not self._bearable(claim, overlapping):
            return False
        self._claims.append(claim)
        return True

    def forget_after(self, at_s: float) -> None:
        """Cancel the reservations that begin after a time."""
        self._claims = [claim for claim in self._claims if claim.begin_s <= at_s]

    def _bearable(self, claim: _Claim, overlapping: Sequence[_Claim]) -> bool:
        """Return whether a quorum of masters with intact disks is always left, or at least one."""
        forgetful = dict.fromkeys(other.host for other in (*self._claims, claim) if other.forgets)
        if self.unlimited:
            return len(forgetful) < len(self._masters)
        down = dict.fromkeys(other.host for other in (*overlapping, claim))
        return len(down) <= self._minority and len(forgetful) <= self._minority
