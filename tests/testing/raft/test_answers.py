"""Answers to clients are checked, in each way that a class or an adapter can give them."""

import gc
from concurrent.futures import Future

import attrs
import pytest

from kactors.checking.raft_violations import Invariant
from kactors.programs.processes.garbage import own_garbage
from kactors.testing.raft import ClassRaft, CommandRefused, Kind, Knobs, RaftFault, Schedule, run
from kactors.testing.raft.simulation.clients import Guarantee
from kactors.testing.raft.simulation.machine import REGISTERS
from kactors.testing.raft.simulation.world import Broken, World
from tests.testing.raft import serving_rafts as serving
from tests.testing.raft.legal_rafts import Forwarding
from tests.testing.raft.serving_rafts import Node, Plain, adapter

SECOND = 10**9
ISOLATED = Schedule(faults=(RaftFault(Kind.PROPOSE_AND_ISOLATE, span_ms=6000),), wind_down_ms=8000)


def broken(raft):
    """Return the rule that a Raft breaks when its leader is isolated; None if there is none."""
    violation = run(ISOLATED, raft).violation
    return violation and violation.invariant


def led(implementation):
    """Return a world without clients, and its leader."""
    world = World(implementation, Knobs(load_ms=0), seed=1)
    world.begin()
    world.run_for(4 * SECOND)
    return world, world.leader()


class Polled(serving.Answering):
    """Returns an awaitable that is no future."""

    def propose(self, command):
        answers = []
        self.submit_for(command, answers.append)

        class Later:
            def __await__(self):
                while not answers:
                    yield
                return answers[0]

        return Later()


@pytest.mark.slow
@pytest.mark.parametrize(
    "style",
    [
        serving.Answering, serving.Awaiting, serving.CallingBack, serving.Replying,
        serving.NumberedReplies, Polled,
    ],
)  # fmt: skip
@pytest.mark.objects(Guarantee.CONFIRMED_SURVIVES)
def test_a_confirmation_before_the_commit_is_found(style):
    class Hasty(style):
        def tick(self):
            while self.clients:
                self.clients.popitem()[1](True)
            super().tick()

    assert broken(Hasty) == Guarantee.CONFIRMED_SURVIVES
    assert broken(style) is None


def test_a_deposed_leader_that_confirms_what_is_in_its_log_is_found():
    class Hopeful(serving.Answering):
        def give_up(self):
            while self.clients:
                self.clients.popitem()[1](True)

    assert broken(Hopeful) == Guarantee.CONFIRMED_SURVIVES


def test_a_command_that_is_not_committed_yet_is_not_refused():
    class Honest(Plain):
        def propose(self, command):
            return {"accepted": super().propose(command), "committed": False}

    assert broken(Honest) is None


def test_an_immediate_true_only_accepts():
    assert broken(Plain) is None


@pytest.mark.slow
@pytest.mark.parametrize("refusal", [False, (False, 1), {"success": False}, RuntimeError()])
@pytest.mark.objects(Guarantee.REFUSED_IS_ABSENT)
def test_a_refused_command_must_not_be_forwarded(refusal):
    class Denying(Forwarding):
        def propose(self, command):
            super().propose(command)
            if self.state != "leader" and isinstance(refusal, Exception):
                raise refusal
            return self.state == "leader" or refusal

    assert broken(Denying) == Guarantee.REFUSED_IS_ABSENT
    assert broken(Forwarding) is None


def answering(result, *, by_future):
    """Return an adapter that tells each client the result a tick after its command."""

    class Telling(Node):
        waiting = told = ()

        def propose(self, data):
            if not super().propose(data):
                return CommandRefused
            future = Future()
            self.waiting += ((data, future),)
            return future if by_future else True

        def tick(self):
            super().tick()
            for data, future in self.waiting:
                future.set_result(result)
                self.told += () if by_future else ((data, result),)
            self.waiting = ()

        def output(self):
            if (output := super().output()) is None:
                return None
            told, self.told = self.told, ()
            return output._replace(answers=told)

    return adapter(Telling)


@pytest.mark.parametrize("by_future", [False, True])
@pytest.mark.parametrize(
    ("result", "rule"),
    [
        (True, Guarantee.CONFIRMED_SURVIVES),
        (CommandRefused, Guarantee.REFUSED_IS_ABSENT),
        (False, None),
    ],
)
def test_the_answers_of_an_adapter_are_checked(result, rule, by_future):
    assert broken(answering(result, by_future=by_future)) == rule


def test_an_answer_that_is_not_understood_is_reported():
    assert (
        "type float were not understood"
        in run(Schedule(), answering(0.5, by_future=True)).limits[0]
    )


@pytest.mark.slow
def test_a_waiting_coroutine_dies_with_its_member():
    class Tidy(serving.Awaiting):
        async def propose(self, command):
            try:
                return await super().propose(command)
            finally:
                self.disk.save(99, None, [])

    with own_garbage():  # or the collection would go through all objects of pytest
        world, leader = led(ClassRaft(Tidy, election_timeout=15, reads=False))
        number = world.clients.write(leader)
        leader.crash(power=True)
        gc.collect()
    world.run_for(SECOND)

    assert leader.storage.term < 99
    assert not world.clients.is_acknowledged(number)


@pytest.mark.slow
@pytest.mark.parametrize(
    "state",
    [
        lambda self: self.commit_index,
        lambda self: {"ok": True, "value": self.state_read()},
        lambda self: (self.state_read() or [None])[-1],
    ],
)
def test_a_read_without_a_quorum_is_found_in_each_form(state):
    class Careful(serving.ReadsThroughLog):
        def read(self, callback):
            self.submit_for(None, lambda ok: callback(ok and state(self)))

    class Local(serving.ReadsThroughLog):
        def read(self):
            return self.state == "leader" and state(self)

    assert broken(Local) == Invariant.LINEARIZABLE_READ
    outcome = run(ISOLATED, Careful)
    assert outcome.violation is None
    assert outcome.served > 5


@pytest.mark.objects(Guarantee.LINEARIZABLE)
def test_a_read_of_an_uncommitted_command_is_found():
    class Dirty(Plain):
        def read(self):
            return self.state == "leader" and self.log[-1][1]

    assert broken(Dirty) == Guarantee.LINEARIZABLE
    accepted = run(attrs.evolve(ISOLATED, accepted=("raft-violation:*:linearizable*",)), Dirty)
    assert "history-partly-checked" in [warning.code for warning in accepted.limits]


@pytest.mark.parametrize(
    ("read", "reason"),
    [(lambda _self, _key: 1, "takes 1 arguments"), (lambda _self: "text", "answers none with")],
)
def test_reads_that_cannot_be_understood_are_named_as_untested(read, reason):
    outcome = run(Schedule(), type("Other", (Plain,), {"read": read}))

    assert outcome.violation is None
    assert "the reads of Other were not tested" in outcome.limits[0]
    assert reason in outcome.limits[0]


def test_a_value_that_was_overwritten_is_not_linearizable():
    world, leader = led(adapter(serving.LeaderReads, capabilities=serving.READS))
    clients, written = world.clients, []
    for _ in range(2 * REGISTERS):
        written.append(clients.write(leader))
        world.run_for(SECOND)

    def read(age):
        number = clients.read(leader)
        clients.returned(number, [old for old in written if (number - old) % REGISTERS == 0][age])
        clients.check_history()

    read(-1)
    with pytest.raises(Broken, match="linearizability"):
        read(0)


def test_a_future_that_is_done_at_once_with_an_unclear_result_is_no_refusal():
    class Numbering(Node):
        def propose(self, data):
            if not super().propose(data):
                return False
            future = Future()
            future.set_result(17)
            return future

    assert run(Schedule(), adapter(Numbering)).violation is None
