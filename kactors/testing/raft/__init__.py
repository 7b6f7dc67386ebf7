"""A test harness for Raft implementations: random faults in virtual time, checked at each step.

It tests every implementation of `protocol`; `OURS` is the core of kactors. There are three ways to
use it:

* `survives` runs one `Schedule` and raises an exception with all details of a failure;
* `strategies.raft_schedules` lets hypothesis choose schedules, and `stateful.RaftMachine` single
  steps;
* `hunt` runs thousands of schedules from a seed, and `shrink` simplifies those that fail.

`hosted` runs those that do their own I/O.

Start reading with `protocol`, then `schedule`, `storm` and `world`. `traits` and `rules` hold an
implementation to what it declares.
"""

from typing import TYPE_CHECKING

from kactors.exports import export_on_demand
from kactors.testing.raft.aimed_storm import aimed_storm as aimed_storm
from kactors.testing.raft.answers import CommandRefused as CommandRefused
from kactors.testing.raft.class_adapter import ClassRaft as ClassRaft
from kactors.testing.raft.errors import HarnessError as HarnessError
from kactors.testing.raft.errors import InvalidSchedule as InvalidSchedule
from kactors.testing.raft.errors import NotChecked as NotChecked
from kactors.testing.raft.knobs import Knobs as Knobs
from kactors.testing.raft.ours import OURS as OURS
from kactors.testing.raft.protocol import Adapter as Adapter
from kactors.testing.raft.protocol import Capability as Capability
from kactors.testing.raft.protocol import Change as Change
from kactors.testing.raft.protocol import Command as Command
from kactors.testing.raft.protocol import FullMember as FullMember
from kactors.testing.raft.protocol import Implementation as Implementation
from kactors.testing.raft.protocol import Member as Member
from kactors.testing.raft.protocol import Members as Members
from kactors.testing.raft.protocol import Output as Output
from kactors.testing.raft.protocol import Rng as Rng
from kactors.testing.raft.protocol import Seat as Seat
from kactors.testing.raft.protocol import Storage as Storage
from kactors.testing.raft.run import RaftOutcome as RaftOutcome
from kactors.testing.raft.run import run as run
from kactors.testing.raft.schedule import Calm as Calm
from kactors.testing.raft.schedule import Fault  # noqa: F401 - for printed schedules
from kactors.testing.raft.schedule import Kind as Kind
from kactors.testing.raft.schedule import Moment as Moment
from kactors.testing.raft.schedule import RaftFault as RaftFault
from kactors.testing.raft.schedule import Schedule as Schedule
from kactors.testing.raft.schedule import Target as Target
from kactors.testing.raft.storm import storm as storm
from kactors.testing.raft.subject import AIMED as AIMED
from kactors.testing.raft.subject import Hunt as Hunt
from kactors.testing.raft.subject import Scope as Scope
from kactors.testing.raft.subject import hunt as hunt
from kactors.testing.raft.subject import nth_schedule as nth_schedule
from kactors.testing.raft.subject import shrink as shrink
from kactors.testing.raft.survive import PropertyBroken as PropertyBroken
from kactors.testing.raft.survive import explain as explain
from kactors.testing.raft.survive import survives as survives
from kactors.testing.raft.traits import Trait as Trait

if TYPE_CHECKING:
    from kactors.checking.raft_specification import Deviation as Deviation
    from kactors.checking.raft_specification import Specification as Specification
    from kactors.checking.raft_view import Ack as Ack
    from kactors.checking.raft_view import MemberView as MemberView
    from kactors.checking.raft_view import Promise as Promise
    from kactors.checking.raft_view import Role as Role
    from kactors.checking.raft_view import Vote as Vote
    from kactors.raft.trace import TraceEvent as TraceEvent
    from kactors.raft.trace import ndjson as ndjson
    from kactors.testing.raft.stateful import RaftMachine as RaftMachine
    from kactors.testing.raft.strategies import PROFILES as PROFILES
    from kactors.testing.raft.strategies import raft_schedules as raft_schedules
else:
    export_on_demand(__name__)
