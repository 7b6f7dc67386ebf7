"""The clients of a run, which write numbers and read registers.

Every number is written only once, which makes the history easy to check; see
`kactors.checking.linearizability`.
"""

from collections.abc import Container, Sequence
from enum import nonmember
from itertools import count
from typing import Any

import attrs

from kactors.checking.actions import Get, Put
from kactors.checking.linearizability import check
from kactors.checking.operation import Operation
from kactors.checking.raft_violations import RaftCheck
from kactors.evidence.notice import Notice
from kactors.testing.raft.adapters.answers import Answer, answer_in
from kactors.testing.raft.adapters.protocol import Capability
from kactors.testing.raft.adapters.traits import Trait
from kactors.testing.raft.checks.rules import Rule
from kactors.testing.raft.schedules.dice import Dice, mix
from kactors.testing.raft.simulation import requests
from kactors.testing.raft.simulation.machine import REGISTERS, StateMachine, command, number_of
lazy from kactors.testing.raft.simulation.process import Process
lazy from kactors.testing.raft.simulation.world import World

_MS = 1_000_000


class Guarantee(RaftCheck):
    """What the answers to clients guarantee; the values are readable descriptions."""

    group = nonmember("clients")

    CONFIRMED_SURVIVES = "a write that was confirmed to its client is not lost"
    REFUSED_IS_ABSENT = "a write that was refused is never committed"
    LINEARIZABLE = "linearizability: each request takes effect between its call and its answer"


@attrs.define
class _Write:
    member: int
    call_ns: int
    call_sequence: int
    is_forwarded: bool = False
    return_ns: int | None = None
    return_sequence: int | None = None
    index: int = 0
    answer: Answer | None = None
    is_repeated: bool = False


@attrs.define
class _Read:
    member: int
    call_ns: int
    call_sequence: int
    known: int
    register: int
    return_ns: int | None = None
    return_sequence: int | None = None
    value: int = 0


class Clients:
    """The clients of the cluster.

    Attributes:
        acknowledged: writes that were answered.
        served: reads that were answered.
    """

    def __init__(self, world: "World") -> None:
        self._world = world
        self._number = 0
        self._sequence = count(1)
        self._writes: dict[int, _Write] = {}
        self._reads: dict[int, _Read] = {}
        #: Confirmed writes that are not committed yet, in the order of their answers.
        self._promised: dict[int, _Write] = {}
        self._has_values = False
        self.acknowledged = 0
        self.served = 0
        self.active = bool(world.knobs.load_ms)
        self._reading = Capability.READS in world.implementation.capabilities

    def begin(self) -> None:
        """Start sending requests."""
        if self.active:
            self._schedule_next_request()

    def _schedule_next_request(self) -> None:
        span = self._world.knobs.load_ms * _MS
        self._number += 1
        self._world.after(span * (512 + mix(self._world.seed, self._number) % 1024) >> 10, self._go)

    def _go(self) -> None:
        """Send one random read or write, mostly to a leader, and schedule the next."""
        if not self.active:
            return
        self._schedule_next_request()
        dice = Dice(self._world.seed, 0xC11E, self._number)
        running = self._world.running
        if not running:
            return
        leaders = [process for process in running if process.leads]
        if leaders and not self._world.knobs.ask_any and dice.below(8):
            running = leaders
        process = running[dice.below(len(running))]
        if self._reading and dice.below(3) < self._world.knobs.read_thirds:
            self.read(process)
        else:
            self.write(process)

    # Requests

    def write(self, process: "Process") -> int | None:
        """Propose the next number to ``process``; return it, or ``None`` if it was rejected."""
        self._number += 1
        number = self._number
        process.do(self._propose_write, process, number)
        write = self._writes.get(number)
        return None if write is None or write.answer is Answer.REFUSED else number

    def _propose_write(self, process: "Process", number: int) -> None:
        # Recorded first, because the member may answer before it returns.
        write = self._writes[number] = self._new_write(process)
        data = command(number, self._world.knobs.payload_bytes)
        if not requests.propose(process, data) and write.answer is None:
            del self._writes[number]

    def _new_write(self, process: "Process") -> _Write:
        return _Write(process.member, self._world.now_ns, next(self._sequence), not process.leads)

    def write_batch(self, process: "Process", sizes: Sequence[int | None]) -> None:
        """Propose commands of these sizes at once; None stands for an empty command."""
        process.do(self._propose_batch, process, sizes)

    def _propose_batch(self, process: "Process", sizes: Sequence[int | None]) -> None:
        commands = []
        for size_bytes in sizes:
            self._number += 1
            commands.append(b"" if size_bytes is None else command(self._number, size_bytes))
        if requests.propose_many(process, commands):
            for data in filter(None, commands):
                self._writes[number_of(data)] = self._new_write(process)

    def read(self, process: "Process") -> int:
        """Request a register from ``process``; return the number of the request."""
        self._number += 1
        process.do(self._request_read, process, self._number)
        return self._number

    def _request_read(self, process: "Process", number: int) -> None:
        world = self._world
        self._reads[number] = _Read(
            process.member,
            world.now_ns,
            next(self._sequence),
            world.observer.highest,
            number % REGISTERS,
        )
        if not requests.read(process, number):
            del self._reads[number]

    # Answers

    def applied(self, member: int, data: bytes, index: int = 0) -> None:
        """Record an applied command, and answer the client that waits for it."""
        number = number_of(data)
        write = self._writes.get(number)
        if write is None:
            text = f"applied command {number} as entry {index}, which had been refused"
            self._world.rulebook.report(Rule.AT_MOST_ONCE, member, text)
            return
        if not write.index:
            write.index = index
            if self._promised or write.answer is Answer.REFUSED:
                self._check_answers(number, write)
        elif index != write.index:
            write.is_repeated = True
            if not write.is_forwarded:
                text = f"applied command {number} twice, as entries {write.index} and {index}"
                self._world.rulebook.report(Rule.AT_MOST_ONCE, member, text)
        if write.member == member:
            self._acknowledge(write)

    def _acknowledge(self, write: _Write) -> None:
        if write.return_ns is None:
            write.return_ns, write.return_sequence = self._world.now_ns, next(self._sequence)
            self.acknowledged += 1

    def told(self, number: int, result: Any, *, at_once: bool = False) -> None:
        """Record the result or the exception that the client of a write has received."""
        world, write = self._world, self._writes.get(number)
        answer = answer_in(result, at_once=at_once)
        if answer is None:
            text = (
                f"answers of the type {type(result).__name__} were not understood, so they were "
                "not checked: answer a committed command with True, and any other with None"
            )
            world.warn(Notice("answers-not-checked", text, request="write"))
        if write is None or write.answer is not None or answer in (None, Answer.UNKNOWN):
            return
        write.answer = answer
        world.note(
            write.member, "answer", f"tells its client that command {number} is {answer.value}"
        )
        if answer is Answer.CONFIRMED:
            self._acknowledge(write)
            if not write.index:
                self._promised[number] = write
        elif write.index:
            self._check_answers(number, write)

    def _check_answers(self, number: int, write: _Write) -> None:
        """Compare a committed write with what its client, and those before it, were told."""
        observer = self._world.observer
        if write.answer is Answer.REFUSED:
            text = (
                f"Member {write.member} refused command {number}, but it was committed as entry "
                f"{write.index}."
            )
            observer.note(Guarantee.REFUSED_IS_ABSENT, text, write.member)
            return
        self._promised.pop(number, None)
        # An early answer alone loses nothing. But once a command that was sent after the answer is
        # committed, the confirmed one cannot precede it any more.
        for lost, earlier in self._promised.items():
            if (earlier.return_sequence or 0) < write.call_sequence:
                text = (
                    f"Member {earlier.member} confirmed command {lost} to its client, but the "
                    f"committed log lacks it: command {number}, which was sent after that answer, "
                    f"is entry {write.index}."
                )
                observer.note(Guarantee.CONFIRMED_SURVIVES, text, earlier.member)
            return

    def answered(self, member: int, context: Any, index: int, machine: StateMachine) -> None:
        """Answer a read from ``machine``."""
        read = self._reads.get(context)
        if read is None or read.return_ns is not None:
            return
        self._world.observer.answered(member, index, read.known)
        self._serve(read, machine.registers[read.register])

    def returned(self, number: int, value: int) -> None:
        """Record the value that a read has returned from the member's own state machine."""
        self._has_values = True
        self._serve(self._reads[number], value)

    def _serve(self, read: _Read, value: int) -> None:
        read.return_ns, read.return_sequence = self._world.now_ns, next(self._sequence)
        read.value = value
        self.served += 1

    def check_history(self) -> None:
        """Check the values of reads; those from the harness's state machine are checked already.

        Raises:
            Broken: the history is not linearizable.
        """
        if not self._has_values:
            return
        # Raft alone may commit a command twice, if a message that carries it is repeated.
        repeated = {number for number, write in self._writes.items() if write.is_repeated}
        # A write without an answer explains nothing unless it was read, and slows down the search.
        seen = {read.value for read in self._reads.values()}
        unseen = {
            number for number, write in self._writes.items() if write.return_ns is None
        } - seen
        history = self.history(without=repeated | unseen)
        may_go_on = bool(self._world.acceptance.rules)
        result = check(history, more_symptoms=may_go_on, all_parts=may_go_on)
        self._world.undecided += result.undecided
        for failure in result.failures:
            text = f"Clients saw {failure.symptom or 'an impossible result'}: {failure}."
            self._world.observer.note(Guarantee.LINEARIZABLE, text, 0, symptom=failure.symptom)
            self._world.check()

    def is_acknowledged(self, number: int) -> bool:
        """Return whether a write was acknowledged."""
        write = self._writes.get(number)
        return write is not None and write.return_ns is not None

    def is_done(self, number: int | None) -> bool:
        """Return whether a write was acknowledged, or is committed."""
        write = self._writes.get(number or 0)
        return write is not None and bool(write.index or write.return_ns is not None)

    def readers(self, processes: Sequence["Process"]) -> list["Process"]:
        """Return the members that have to accept a read once the faults have ended.

        Only ``Trait.READ_INDEX`` promises reads at followers. Even then, requests that were lost on
        their way to the leader may have used up a follower's limit.
        """
        is_limited = self._world.knobs.pending_reads < len(self._reads) + len(processes)
        is_leader_only = is_limited or Trait.READ_INDEX not in self._world.rulebook.traits
        return [process for process in processes if process.leads or not is_leader_only]

    def was_accepted(self, number: int) -> bool:
        """Return whether a member has accepted a read."""
        return number in self._reads

    def is_served(self, number: int) -> bool:
        """Return whether a read was answered."""
        read = self._reads.get(number)
        return read is not None and read.return_ns is not None

    def history(self, without: Container[int] = ()) -> list[Operation]:
        """Return the operations of all clients, except on some values; None was never written."""
        writes = [
            Operation(
                client=f"writer-{number}",
                action=Put(f"r{number % REGISTERS}", number),
                call_ns=write.call_ns,
                return_ns=write.return_ns,
                call_sequence=write.call_sequence,
                return_sequence=write.return_sequence,
            )
            for number, write in self._writes.items()
            if write.answer is not Answer.REFUSED and number not in without
        ]
        reads = [
            Operation(
                client=f"reader-{number}",
                action=Get(f"r{read.register}"),
                result=read.value or None,
                call_ns=read.call_ns,
                return_ns=read.return_ns,
                call_sequence=read.call_sequence,
                return_sequence=read.return_sequence,
            )
            for number, read in self._reads.items()
            if read.return_ns is not None and read.value not in without
        ]
        return sorted((*writes, *reads), key=lambda operation: operation.call_ns)
