"""Schedules of clients and faults, which can be printed, compared and shrunk.

A `Schedule` determines everything: two runs of one schedule are equal. Its faults are those of
`kactors.faults`. A fault may name the role of a host: ``@leader``, ``@old`` (the previous leader),
``@behind`` (the member that has applied the least), ``@f1``, ``@f2``, ... (the followers).
``eval(repr(schedule), {**vars(kactors.faults), **vars(kactors.testing.etcd)})`` returns an equal
schedule.
"""

from enum import Enum

import attrs

from kactors.faults import FaultPlan, UnknownHostError
from kactors.runtime.sim.timing import TimingName
from kactors.testing.etcd.knobs import InvalidSchedule, Knobs
from kactors.testing.raft.schedules.knobs import short_repr

#: The host of the clients; members are on ``m1``, ``m2``, ...
CLIENT_HOST = "c"


class Work(Enum):
    """The work of one client, which is repeated."""

    #: Puts, deletions, gets and conditional puts of single keys.
    WRITE = "write"
    #: Reads, linearizable and not, at one member only.
    READ = "read"
    #: Transactions on several keys, some of which read the past.
    TXN = "txn"
    #: A watch that resumes on any available member.
    WATCH = "watch"
    #: A watch that pauses after each response.
    SLOW_WATCH = "slow watch"
    #: Leases that are kept alive for a while, with keys.
    LEASE = "lease"
    #: Forgets history, watches and reads at the edge of it.
    COMPACT = "compact"
    #: Hands leadership over.
    MOVE = "move"

    def __repr__(self) -> str:
        return f"Work.{self.name}"


@attrs.frozen(repr=False)
class Worker:
    """One client.

    Attributes:
        work: the kind of its operations.
        pace_ms: between two steps.
        home: the member that a reader uses, from 1; 0 is all of them. A watch begins there.
        pick: chooses among what the work leaves open; 0 is the plainest.
    """

    work: Work
    pace_ms: int = 200
    home: int = 0
    pick: int = 0

    def __repr__(self) -> str:
        fields = short_repr(self).removeprefix("Worker(work=")
        return f"Worker({fields}"


@attrs.frozen(repr=False)
class Schedule:
    """A whole run.

    Attributes:
        plan: the faults; their times count from the election of the first leader.
        chaos_ms: the duration of the phase with faults.
        seed: decides what the schedule leaves open: delays, timeouts, what clients choose.
        timing: the races that the seed explores, as for `kactors.actors.World`.
    """

    knobs: Knobs = attrs.field(factory=Knobs)
    workers: tuple[Worker, ...] = ()
    plan: FaultPlan = attrs.field(factory=FaultPlan)
    chaos_ms: int = 5000
    seed: int = 0
    timing: TimingName = "ideal"

    def __attrs_post_init__(self) -> None:
        for worker in self.workers:
            if worker.home > self.knobs.members:
                raise InvalidSchedule(
                    f"{worker} asks member {worker.home}, there are {self.knobs.members}: give it "
                    "a member that exists"
                )
        try:
            self.plan.check([CLIENT_HOST, *self.knobs.member_hosts])
        except UnknownHostError as problem:
            raise InvalidSchedule(str(problem)) from problem

    def __repr__(self) -> str:
        return short_repr(self)

    def __str__(self) -> str:
        """Return Python code for a test, with each worker and fault on a separate line."""
        lines = ["Schedule("]
        if self.knobs != Knobs():
            lines.append(f"    knobs={self.knobs!r},")
        if self.workers:
            lines += [
                "    workers=(",
                *(f"        {worker!r}," for worker in self.workers),
                "    ),",
            ]
        if self.plan.faults:
            lines += ["    plan=FaultPlan(("]
            lines += [*(f"        {fault!r}," for fault in self.plan.faults), "    )),"]
        if self.timing != "ideal":
            lines.append(f"    timing={self.timing!r},")
        lines += [f"    chaos_ms={self.chaos_ms},", f"    seed={self.seed},", ")"]
        return "\n".join(lines)
