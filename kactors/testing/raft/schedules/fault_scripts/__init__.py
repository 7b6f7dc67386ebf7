"""Fault scripts: sequences of faults that are known to reveal bugs.

Random faults find bugs that one fault reveals. Other bugs need certain changes of leaders, with
certain entries at certain members: a fault script causes these, and everything else is random.
"""

from typing import Final

from kactors.testing.raft.schedules.fault_scripts.delayed_messages import DELAYED_MESSAGES
from kactors.testing.raft.schedules.fault_scripts.disk_faults import DISK_FAULTS
from kactors.testing.raft.schedules.fault_scripts.fault_script import FaultScript
from kactors.testing.raft.schedules.fault_scripts.leader_changes import LEADER_CHANGES
from kactors.testing.raft.schedules.fault_scripts.member_changes import MEMBER_CHANGES

__all__ = ["FAULT_SCRIPTS", "FaultScript"]

FAULT_SCRIPTS: Final = LEADER_CHANGES + DELAYED_MESSAGES + DISK_FAULTS + MEMBER_CHANGES
