"""The default faults find the two best-known mistakes of a replicated store, and nothing else."""

import socket
import sys
from pathlib import Path

import pytest

from kactors.faults import At, FaultPlan, For, Stop
from kactors.testing.stores import Refused, Store
from kactors.testing.stores.run import Schedule, StoreSubject

pytestmark = pytest.mark.slow

SERVER = Path(__file__).with_name("small_store.py")
SEED = 1


class Client:
    """A client of small_store.py."""

    def __init__(self, member):
        self.member = member

    def read(self, key):
        return self.ask(key) or None

    def write(self, key, value):
        self.ask(f"{key} {value}")

    def ask(self, request):
        with socket.create_connection((self.member, 8000), timeout=3) as connection:
            connection.sendall(request.encode())
            answer = connection.recv(4096).decode()
        if answer == "refused":
            raise Refused
        if not answer:
            raise ConnectionError("no answer")
        return answer.removeprefix("ok ")


def subject(*options):
    command = f"env {sys.executable} -S {SERVER}"
    members = {name: f"{command} {name} {' '.join(options)}" for name in ("m1", "m2", "m3")}
    return StoreSubject(Store(members=members, client=Client, start=2.0, may_exit=False))


def stops_the_leader(plan):
    return any(fault.kind == "Stop" and fault.host == "@leader" for fault in plan)


def bounces_several(plan):
    starts = [fault.start for fault in plan if fault.kind == "Bounce"]
    return len(set(starts)) < len(starts)


@pytest.mark.parametrize(
    ("mistake", "first", "is_promising"),
    [
        pytest.param("local-reads", 1, stops_the_leader, marks=pytest.mark.nightly),
        ("no-sync", 0, bounces_several),
    ],
)
def test_a_mistake_is_found_in_twenty_schedules_which_the_correct_store_survives(
    mistake, first, is_promising
):
    """To save time, schedules before the ``first``, or without the needed fault, are left out."""
    wrong = subject(mistake)
    schedules = (wrong.draw(SEED, number) for number in range(first, 20))
    outcomes = (wrong.run(schedule) for schedule in schedules if is_promising(schedule.plan))

    failure = next(outcome for outcome in outcomes if outcome.violation)

    assert failure.kind == "linearizable"
    assert subject().run(failure.schedule).violation is None


def test_clients_keep_the_successor_busy_while_the_leader_is_stopped():
    stop = Stop("@leader", start=At(0.5), end=For(4))
    schedule = Schedule(1, FaultPlan((stop,)), seconds=4.5)

    history = subject().run(schedule).history

    assert sum(4.5e9 < (request.return_ns or 0) < 6.5e9 for request in history) > 8
