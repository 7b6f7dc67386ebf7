"""Tests implementations of Raft: random faults in virtual time, with checks of every step.

It tests every implementation of `protocol`; `OURS` is the core of kactors. There are three ways to
use it:

* `survives` runs one `Schedule` and raises an exception with all details of a failure;
* `strategies.raft_schedules` lets hypothesis choose schedules, and `stateful.RaftMachine` single
  steps;
* `hunt` runs thousands of schedules from a seed, and `minimise` shrinks those that fail.

Start reading with `protocol`, then `schedule`, `storm` and `world`. `traits` and `rules` hold an
implementation to what it declares.
"""

from kactors.testing.raft.aimed_storm import aimed_storm
from kactors.testing.raft.errors import HarnessError, InvalidSchedule
from kactors.testing.raft.knobs import Knobs
from kactors.testing.raft.ours import OURS
from kactors.testing.raft.protocol import (
    Adapter,
    Capability,
    Change,
    Command,
    FullMember,
    Implementation,
    Member,
    Members,
    Output,
    Rng,
    Seat,
    Storage,
)
from kactors.testing.raft.run import RaftOutcome, run
from kactors.testing.raft.schedule import Calm, Fault, Kind, Moment, Schedule, Target
from kactors.testing.raft.storm import storm
from kactors.testing.raft.subject import AIMED, Hunt, hunt, minimise, nth_schedule
from kactors.testing.raft.survive import PropertyBroken, explain, survives
from kactors.testing.raft.traits import Trait

__all__ = [
    "AIMED",
    "OURS",
    "Adapter",
    "Calm",
    "Capability",
    "Change",
    "Command",
    "Fault",
    "FullMember",
    "HarnessError",
    "Hunt",
    "Implementation",
    "InvalidSchedule",
    "Kind",
    "Knobs",
    "Member",
    "Members",
    "Moment",
    "Output",
    "PropertyBroken",
    "RaftOutcome",
    "Rng",
    "Schedule",
    "Seat",
    "Storage",
    "Target",
    "Trait",
    "aimed_storm",
    "explain",
    "hunt",
    "minimise",
    "nth_schedule",
    "run",
    "storm",
    "survives",
]
