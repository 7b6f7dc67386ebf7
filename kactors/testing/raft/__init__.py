"""A test harness for Raft implementations: random faults in virtual time, checked at each step.

It tests every implementation of `adapters.protocol`; `OURS` is the core of kactors. There are three
ways to use it:

* `survives` runs one `Schedule` and raises an exception with all details of a failure;
* `raft_schedules` lets hypothesis choose schedules, and `RaftMachine` single steps;
* `hunt` runs thousands of schedules from a seed, and `shrink` simplifies those that fail.

The packages follow the flow of data: `adapters`, `schedules`, `simulation`, `checks` and `report`.
`hosted` replaces the adapter and the simulation for Rafts that do their own I/O.
"""

from kactors.interpreter.exports import declare_exports
from kactors.testing.raft.adapters.answers import CommandRefused as CommandRefused
from kactors.testing.raft.adapters.class_adapter import ClassRaft as ClassRaft
from kactors.testing.raft.adapters.ours import OURS as OURS
from kactors.testing.raft.adapters.protocol import Adapter as Adapter
from kactors.testing.raft.adapters.protocol import Capability as Capability
from kactors.testing.raft.adapters.protocol import Change as Change
from kactors.testing.raft.adapters.protocol import Command as Command
from kactors.testing.raft.adapters.protocol import FullMember as FullMember
from kactors.testing.raft.adapters.protocol import Implementation as Implementation
from kactors.testing.raft.adapters.protocol import Member as Member
from kactors.testing.raft.adapters.protocol import Members as Members
from kactors.testing.raft.adapters.protocol import Output as Output
from kactors.testing.raft.adapters.protocol import Rng as Rng
from kactors.testing.raft.adapters.protocol import Seat as Seat
from kactors.testing.raft.adapters.protocol import Storage as Storage
from kactors.testing.raft.adapters.traits import Trait as Trait
from kactors.testing.raft.errors import HarnessError as HarnessError
from kactors.testing.raft.errors import InvalidSchedule as InvalidSchedule
from kactors.testing.raft.errors import NotChecked as NotChecked
from kactors.testing.raft.run import RaftOutcome as RaftOutcome
from kactors.testing.raft.run import run as run
from kactors.testing.raft.schedules.aimed_storm import aimed_storm as aimed_storm
from kactors.testing.raft.schedules.knobs import Knobs as Knobs
from kactors.testing.raft.schedules.schedule import Calm as Calm
from kactors.testing.raft.schedules.schedule import Kind as Kind
from kactors.testing.raft.schedules.schedule import Moment as Moment
from kactors.testing.raft.schedules.schedule import RaftFault as RaftFault
from kactors.testing.raft.schedules.schedule import Schedule as Schedule
from kactors.testing.raft.schedules.schedule import Target as Target
from kactors.testing.raft.schedules.storm import storm as storm
from kactors.testing.raft.subject import AIMED as AIMED
from kactors.testing.raft.subject import Hunt as Hunt
from kactors.testing.raft.subject import Scope as Scope
from kactors.testing.raft.subject import hunt as hunt
from kactors.testing.raft.subject import nth_schedule as nth_schedule
from kactors.testing.raft.subject import shrink as shrink
from kactors.testing.raft.survive import PropertyBroken as PropertyBroken
from kactors.testing.raft.survive import explain as explain
from kactors.testing.raft.survive import survives as survives
from kactors.testing.raft.verdict import Inconclusive as Inconclusive
lazy from kactors.checking.raft_specification import Deviation as Deviation
lazy from kactors.checking.raft_specification import Specification as Specification
lazy from kactors.checking.raft_view import Ack as Ack
lazy from kactors.checking.raft_view import MemberView as MemberView
lazy from kactors.checking.raft_view import Promise as Promise
lazy from kactors.checking.raft_view import Role as Role
lazy from kactors.checking.raft_view import Vote as Vote
lazy from kactors.raft.trace import TraceEvent as TraceEvent
lazy from kactors.raft.trace import ndjson as ndjson
lazy from kactors.testing.raft.schedules.strategies import PROFILES as PROFILES
lazy from kactors.testing.raft.schedules.strategies import raft_schedules as raft_schedules
lazy from kactors.testing.raft.stateful import RaftMachine as RaftMachine

declare_exports(globals())
