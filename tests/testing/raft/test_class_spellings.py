"""Equivalent ways to write a Raft as a class get the same verdict."""

import logging
import sys
import threading  # noqa: TID251 - replaced for classes under test
import time  # noqa: TID251 - read by classes under test
from enum import Enum
from types import ModuleType
from typing import Any, NamedTuple

import pytest

from kactors.testing.raft import ClassRaft, Kind, Knobs, RaftFault, Schedule, Target, run
from kactors.testing.raft.adapters.answers import Answer, answer_in
from kactors.testing.raft.adapters.class_adapter import UnknownShape
from kactors.testing.raft.adapters.class_adapter.clock import TickStep, TimeSource
from kactors.testing.raft.adapters.class_adapter.disk import ClassStorage, Disk, LogReader
from kactors.testing.raft.adapters.class_adapter.handlers import Handlers
from kactors.testing.raft.adapters.class_adapter.replies import position_in
from kactors.testing.raft.checks.adapter_check import BrokenImplementation, check_adapter
from tests.testing.raft.legal_rafts import FromZero
from tests.testing.raft.serving_rafts import MonotonicLease, Plain
from tests.testing.raft.student_raft import Dispatched, RaftServer, RawNode


class Word(Enum):
    """Kinds of entries and of messages."""

    COMMAND = 1
    VOTE = 2


class Ballot(NamedTuple):
    """An answer that looks like ``(member, message)``."""

    term: int
    granted: bool


class Letter(NamedTuple):
    """A message that names its receiver."""

    sender: int
    to: int
    body: Any


class Reading(NamedTuple):
    """The answer to a read."""

    ok: bool
    value: int


class _DefaultTimeout(Plain):
    def __init__(self, member, peers, disk, rng, election_timeout=150):
        self.timeout = election_timeout
        super().__init__(member, peers, disk, rng)

    def wait(self):
        self.patience = self.rng.randint(self.timeout, 2 * self.timeout)

    def replicate(self, peer):
        if self.patience % 50 == 0:
            super().replicate(peer)


class _OneDefault(Plain):
    def __init__(self, member, peers, disk, rng, election_timeout, heartbeat_interval=50):
        assert heartbeat_interval < election_timeout
        super().__init__(member, peers, disk, rng)


class _OwnStore(Plain):
    def __init__(self, member, peers, disk, rng, store=None):
        assert store is None
        super().__init__(member, peers, disk, rng)


class _MessageFirst(Plain):
    def receive(self, msg, addr):
        super().receive(addr, msg)


class _OptionalSender(Plain):
    def receive(self, message, sender=None):
        super().receive(sender, message)


class _OnePair(Plain):
    def receive(self, sender, message):
        super().receive(sender, message)
        return self.outbox.pop() if self.outbox else None


class _NamedAnswer(Plain):
    def receive(self, sender, message):
        super().receive(sender, ("vote", *message) if isinstance(message, Ballot) else message)
        return Ballot(*self.outbox.pop()[1][1:]) if message[0] == "request_vote" else None


class _EnumeratedAnswer(Plain):
    def receive(self, sender, message):
        kind, *rest = message
        super().receive(sender, ("vote" if kind is Word.VOTE else kind, *rest))
        return (Word.VOTE, *self.outbox.pop()[1][1:]) if kind == "request_vote" else None


class _NamedMessages(Plain):
    def letters(self):
        sent, self.outbox = self.outbox, []
        return [Letter(self.member, *addressed) for addressed in sent]

    def tick(self):
        super().tick()
        return self.letters()

    def receive(self, message):
        super().receive(message.sender, message.body)
        return self.letters()


class _NothingToSave(Plain):
    def receive(self, sender, message):
        super().receive(sender, message)
        sent, self.outbox = self.outbox, []
        return {"save": None, "send": sent}


class _EnumeratedEntries(Plain):
    def propose(self, command):
        return super().propose((Word.COMMAND, command))


class _NamedEmptyEntry(Plain):
    def propose(self, command):
        return super().propose(command or b"noop")


class _IndexesFromZero(FromZero):
    log = property(lambda self: [(index, *entry) for index, entry in enumerate(self.inner.log)])


class _VoteFirst(Plain):
    def __init__(self, member, peers, disk, rng):
        super().__init__(member, peers, disk, rng)
        self.voted_for, self.term, _ = disk.load() or (None, 0, [])

    def save(self):
        self.disk.save(self.voted_for, self.term, self.log)


class _Bootstrapping(Plain):
    def bootstrap(self):
        """Have the name of an adapter's method."""


class _PrivateHelper(Dispatched):
    def _process_append_entries(self, entries):
        return len(entries)


class _SimilarNames(Plain):
    TICK = 0.01

    class State(Enum):
        FOLLOWER = 1

    def _log(self, text):
        """Write a line for debugging."""

    def _propose(self, command):
        raise AssertionError("only for the leader")


class _WithLogger(Plain):
    def __init__(self, member, peers, disk, rng):
        self._log = logging.getLogger(__name__)
        super().__init__(member, peers, disk, rng)


class _Executing(Dispatched):
    submit, submit_command = None, Dispatched.submit

    def execute(self, command):
        """Apply a committed command."""


class _TimeWithMessages(RaftServer):
    def receive(self, message, now):
        self.now = now
        self.onMessage(message)


class _OwnConfig(Plain):
    def __init__(self, member, peers, disk, rng, config=None):
        assert config is None
        super().__init__(member, peers, disk, rng)


class _UnsavedPlaceholder(FromZero):
    log = property(lambda self: [(0, None), *self.inner.log])
    commit_index = property(lambda self: self.inner.commit_index)


class _CamelCaseFields(Plain):
    def receive(self, sender, message):
        super().receive(sender, message)
        sent, self.outbox = self.outbox, []
        return {"toSave": (self.term, self.voted_for, self.log), "toSend": sent}


@pytest.mark.slow
@pytest.mark.parametrize(
    "raft",
    [
        _DefaultTimeout, _OwnStore, _MessageFirst, _OptionalSender, _OnePair, _NamedAnswer,
        _EnumeratedAnswer, _NamedMessages, _NothingToSave, _EnumeratedEntries, _NamedEmptyEntry,
        _IndexesFromZero, _VoteFirst, _Bootstrapping, _PrivateHelper, _OneDefault, _SimilarNames,
        _WithLogger, _Executing, _TimeWithMessages, _OwnConfig, _UnsavedPlaceholder,
        _CamelCaseFields,
    ],
)  # fmt: skip
def test_a_correct_class_passes_however_it_is_spelled(raft):
    outcome = run(Schedule(faults=(RaftFault(Kind.BOUNCE_ALL),), seed=1), raft)

    assert outcome.violation is None
    assert outcome.acknowledged
    assert not outcome.limits


@pytest.mark.slow
def test_a_leader_gets_the_time_to_step_back_with_heartbeats_of_its_own():
    class Unhurried(Plain):
        def replicate(self, peer):
            if self.patience % 5 == 0:
                super().replicate(peer)

    faults = (
        RaftFault(Kind.ISOLATE, Target.MOST_BEHIND, span_ms=60_000),
        RaftFault(Kind.BOUNCE, after_ms=15_000),
    )
    knobs = Knobs(election_ticks=4, load_ms=50)
    schedule = Schedule(knobs, faults, warm_up_ms=4000, wind_down_ms=0)

    assert run(schedule, Unhurried).violation is None


@pytest.mark.slow
def test_every_guess_from_a_name_is_in_the_summary():
    summary = ClassRaft(MonotonicLease).summary

    assert "(member=1, peers=[2, 3], disk=<disk>, rng=<rng>)" in summary
    assert "outgoing messages in outbox" in summary
    assert "reads to read()" in summary
    assert " or handle_vote_response(message)" in ClassRaft(Dispatched).summary


@pytest.mark.parametrize(
    "roles", [("leader", "candidate", "follower"), ("follower", "leader", "candidate")]
)
def test_roles_that_are_numbered_in_another_order_are_refused(roles):
    class Numbered(Plain):
        role = property(lambda self: roles.index(self.state))

    with pytest.raises(UnknownShape, match="as 0, 1 and 2, or use texts"):
        ClassRaft(Numbered)


def test_a_command_that_the_log_holds_in_another_form_is_no_failure_of_liveness():
    class Decoding(Plain):
        def propose(self, command):
            return super().propose(command and command.decode())

    with pytest.raises(BrokenImplementation, match="lacks the command: keep it as bytes"):
        check_adapter(ClassRaft(Decoding))


def test_a_mistake_in_the_propose_of_a_follower_is_no_refusal():
    class Misspelt(Plain):
        def propose(self, command):
            return super().propose(command) or self.no_such_method()

    assert "AttributeError" in run(Schedule(Knobs(ask_any=True)), Misspelt).violation.invariant


def test_a_public_method_is_tested_and_not_its_private_helper():
    class Wrapping(Plain):
        _propose = Plain.propose

        def propose(self, command):
            return self.no_such_method() if command else self._propose(command)

    assert "AttributeError" in run(Schedule(), Wrapping).violation.invariant


def test_a_kind_of_message_may_be_a_mere_word_for_an_answer():
    class Acknowledged:
        def on_ack(self, sender, message):
            return sender, message

    assert Handlers(Acknowledged())(sender=2, message=("ack",)) == (2, ("ack",))


def test_a_timeout_just_below_a_round_number_has_a_time_step():
    assert TickStep.of(TimeSource.NOW, 0.7 - 0.4).step == 0.01


class _Timed(Plain):
    def wait(self):
        self.deadline = self.clock() + self.rng.uniform(0.15, 0.3)

    def tick(self):
        self.patience = 2 if self.clock() < self.deadline else 0
        super().tick()


@pytest.mark.slow
def test_the_clock_is_replaced_in_another_module_and_in_a_default(monkeypatch):
    timers = ModuleType("timers_of_a_raft")
    exec("import time\ndef now(): return time.monotonic()", vars(timers))
    monkeypatch.setitem(sys.modules, timers.__name__, timers)
    monkeypatch.setitem(globals(), "now", timers.now)

    class Importing(_Timed):
        clock = staticmethod(timers.now)

    class Injected(_Timed):
        def __init__(self, member, peers, disk, rng, clock=time.monotonic):
            self.clock = clock
            super().__init__(member, peers, disk, rng)

    assert ClassRaft(Importing).pace.source is TimeSource.CLOCK
    assert ClassRaft(Injected).pace.source is TimeSource.CLOCK


@pytest.mark.slow
def test_modules_keep_their_clocks_and_threads_while_no_member_runs():
    class Timed(_Timed):
        def clock(self):
            return time.monotonic()

    assert ClassRaft(Timed).pace.source is TimeSource.CLOCK
    assert time is sys.modules["time"]
    assert isinstance(threading.current_thread(), threading.Thread)


@pytest.mark.slow
def test_a_class_that_counts_from_zero_has_the_base_one():
    assert ClassRaft(FromZero).base == 1


@pytest.mark.slow
def test_ready_reads_virtual_time():
    times = []

    class Stamping(RawNode):
        def ready(self):
            times.append(time.time())
            return super().ready()

    ClassRaft(Stamping)

    assert times[0] == pytest.approx(1.7e9)


def test_a_disk_gives_back_only_what_was_saved():
    log = []
    memory = {"term": 2, "vote": 3, "log": log}
    by_names, as_list = (Disk(ClassStorage(LogReader()), lambda: None, memory.copy) for _ in "ab")

    by_names.term = 2
    as_list.save([2, 3, log])
    log.append((2, b"1"))

    assert (by_names.term, by_names.voted_for) == (2, None)
    assert as_list.load() == [2, 3, []]


def test_a_state_that_is_saved_before_the_memory_changes_keeps_its_order():
    memory = {"term": 1, "vote": 2, "log": []}
    disk = Disk(ClassStorage(LogReader()), lambda: None, memory.copy)

    disk.save(1, 2, [])
    disk.save(2, 1, [])

    assert (disk.term, disk.voted_for) == (2, 1)


def test_an_answer_that_says_no_in_one_of_its_fields_promises_nothing():
    assert answer_in({"ok": True, "committed": False}) is Answer.UNKNOWN
    assert position_in(Reading(ok=False, value=0), 0) is None
    assert position_in(Reading(ok=True, value=4), 0) == 4
