"""The requests of clients, operators and drivers to a member, which the rules have to see.

Each function is an action for `kactors.testing.raft.simulation.process.Process.do`.
"""

from collections.abc import Sequence
from typing import Any

from kactors.testing.raft.adapters.answers import Answer, CommandRefused, answer_in
from kactors.testing.raft.adapters.pending import is_deferred, is_future, outcome_of
from kactors.testing.raft.adapters.protocol import Change
from kactors.testing.raft.checks.coverage import Circumstance
from kactors.testing.raft.simulation.machine import number_of
lazy from kactors.testing.raft.simulation.process import Process


def propose(process: "Process", data: bytes) -> bool:
    """Propose a command; return whether it was accepted."""
    result = process.core.propose(data)
    accepted = result if isinstance(result, bool) else _is_accepted(process, data, result)
    return _proposed(process, len(data), accepted=accepted)


def _is_accepted(process: "Process", data: bytes, result: Any) -> bool:
    """Pass on the answer that a result is or will be; return whether the command was accepted."""
    if is_future(result) and result.done():
        result = outcome_of(result)
    elif is_deferred(result):
        process.applier.await_answer(data, result)
        return True
    elif result is not CommandRefused and not isinstance(result, CommandRefused):
        return bool(result)
    process.world.clients.told(number_of(data), result, at_once=True)
    return answer_in(result) in (Answer.CONFIRMED, None)  # an unclear result is no refusal


def propose_many(process: "Process", commands: Sequence[bytes]) -> bool:
    """Propose all commands or none; return whether they were accepted."""
    return _proposed(process, sum(map(len, commands)), accepted=process.core.propose_many(commands))


def _proposed(process: "Process", size_bytes: int, *, accepted: bool) -> bool:
    if process.rules is not None:
        process.rules.proposed(size_bytes, accepted=accepted)
        process.rules.stepped(process.core.view())
    return accepted


def read(process: "Process", context: Any) -> bool:
    """Request a read; return whether it was accepted."""
    accepted: bool = process.core.read(context)
    if process.rules is not None:
        process.rules.read_requested(context, accepted=accepted)
    return accepted


def change(process: "Process", wanted: Change) -> bool:
    """Propose a change of the members; return whether it was accepted."""
    accepted: bool = process.core.change(wanted)
    if accepted:
        process.note(Circumstance.CHANGE)
    if process.rules is not None:
        process.rules.change_requested(wanted, accepted=accepted)
        process.rules.stepped(process.core.view())
    return accepted


def transfer(process: "Process", to: int) -> None:
    """Ask for a transfer of leadership."""
    accepted = process.core.transfer(to)
    if accepted and process.leads:
        process.note(Circumstance.TRANSFER)
    if process.rules is not None:
        process.rules.transfer_requested(to, accepted=accepted)
        process.rules.stepped(process.core.view())


def campaign(process: "Process") -> None:
    """Tell a member to campaign now."""
    process.core.campaign()
    if process.rules is not None:
        process.rules.elections.may_have_restarted()
        process.rules.stepped(process.core.view(), told=True)


def forget_leader(process: "Process") -> None:
    """Tell a member that its leader is down."""
    process.core.forget_leader()
    if process.rules is not None and not process.world.rulebook.has_leases:
        process.rules.elections.leader = None


def report_unreachable(process: "Process", member: int) -> None:
    """Tell a member that its messages to another one are probably lost."""
    process.core.report_unreachable(member)
    leadership = None if process.rules is None else process.rules.leadership
    if leadership is not None and member in leadership.peers:
        leadership.peers[member].reported_unreachable()
