"""The faults of a store are scaled to the time that it needs to start and to fail over."""

import socket
import time  # noqa: TID251 - clients get virtual time

import pytest

from kactors.faults import For
from kactors.testing.stores import Refused, Store, StoreError
from kactors.testing.stores.calibration import measure
from kactors.testing.stores.run import WRITE_AFTER, StoreSubject
from kactors.testing.stores.schedule import Measurements, possible_families

#: A backup takes over when the primary is silent, and nothing fences the primary.
SERVER = """
import socket, sys, time
name, start_s, patience_s, settling_s = sys.argv[1], *map(float, sys.argv[2:])
time.sleep(start_s)
link = socket.socket(type=socket.SOCK_DGRAM)
link.bind(("", 7000))
link.settimeout(0.5)
leads, values, began, heard = name == "m1", {}, time.monotonic(), None
while True:
    leads = leads or (heard is not None and time.monotonic() - heard > patience_s)
    if name == "m1" and time.monotonic() - began > settling_s:
        link.sendto(b"beat", ("m2", 7000))
    try:
        text, sender = link.recvfrom(999)
    except OSError:
        continue
    key, *value = text.split()
    if key == b"beat":
        heard = time.monotonic()
        continue
    if leads and value:
        values[key] = value[0]
    link.sendto(values.get(key, b"-") if leads else b"no", sender)
"""


class Client:
    """A client of the server above."""

    def __init__(self, member):
        self.member = member

    def read(self, text):
        with socket.socket(type=socket.SOCK_DGRAM) as link:
            link.settimeout(2)
            link.sendto(text.encode(), (self.member, 7000))
            answer = link.recv(999).decode()
        if answer == "no":
            raise Refused
        return None if answer == "-" else answer

    def write(self, key, value):
        self.read(f"{key} {value}")


@pytest.fixture
def store(tmp_path):
    (server := tmp_path / "server.py").write_text(SERVER)

    def store(start_s=0, patience_s=1, settling_s=0):
        times = f"{start_s} {patience_s} {settling_s}"
        members = {name: f"python {server} {name} {times}" for name in ("m1", "m2")}
        return Store(members=members, client=Client, faults=("network", "stop", "pause"))

    return store


@pytest.mark.slow
@pytest.mark.parametrize(
    ("times", "start_s", "failover_s", "settling_s"),
    [
        ({}, 5, 1, 0),
        ({"start_s": 20}, 20, 1, 0),
        ({"settling_s": 15}, 5, 1, 30),
        ({"patience_s": 1000}, 5, None, 0),
    ],
)
def test_the_times_of_a_store_are_measured(store, times, start_s, failover_s, settling_s):
    measured = measure(store(**times))

    assert measured.start_s == pytest.approx(start_s, abs=3)
    assert measured.failover_s == pytest.approx(failover_s, abs=3)
    assert measured.settling_s == settling_s


@pytest.mark.slow
def test_a_slow_answer_is_not_taken_for_a_failover():
    class Forwarding:
        """Every member passes its writes on to m3, which is never replaced."""

        def __init__(self, member):
            pass

        def read(self, key):
            return None

        def write(self, key, value):
            time.sleep(0.6)
            socket.create_connection(("m3", 80), timeout=1).close()

    members = dict.fromkeys(("m1", "m2", "m3"), "python -m http.server 80")

    assert measure(Store(members=members, client=Forwarding)).failover_s is None


@pytest.mark.slow
def test_a_store_that_can_fail_over_only_once_is_measured_by_the_loss_of_its_leader(store):
    class KnowingClient(Client):
        def is_leader(self):
            return self.read("x") != "no"

    members = {**store(patience_s=0.6).members}

    assert measure(Store(members=members, client=KnowingClient)).failover_s < 2


@pytest.mark.slow
def test_an_unsafe_failover_after_thirty_seconds_is_found_only_with_the_measurement(store):
    slow = store(patience_s=30)
    unmeasured, measured = StoreSubject(slow), StoreSubject(slow, measurements=measure(slow))

    assert unmeasured.run(unmeasured.draw(0, 0)).violation is None
    assert measured.run(measured.draw(0, 0)).kind == "linearizable"


@pytest.mark.slow
def test_a_run_notes_the_kinds_of_faults_after_which_a_write_was_acknowledged(store):
    subject = StoreSubject(store(patience_s=1000))

    probes = subject.run(subject.draw(0, 0)).probes

    assert [name for name in ("network", "stop") if WRITE_AFTER.format(name) in probes] == [
        "network"
    ]


@pytest.mark.slow
def test_members_that_keep_exiting_are_reported_soon():
    command = "sh -c 'echo x >> /var/lib/starts; echo start $(wc -l < /var/lib/starts); exit 2'"

    with pytest.raises(StoreError, match=r"(?s)without faults: no member has accepted.*start 10$"):
        measure(Store(members={"m1": command}, client=Client, start=0.1))


def test_a_slow_store_gets_long_runs_with_as_many_requests_and_some_short_ones():
    store = Store(members=dict.fromkeys(("m1", "m2", "m3"), "x"), client=Client)
    quick, slow = StoreSubject(store), StoreSubject(store, measurements=Measurements(5, 30))

    schedules = [slow.draw(1, number) for number in range(50)]

    assert {one.seconds for one in schedules} == {15, 225}
    assert {round(one.requests) for one in schedules} == {round(quick.draw(1, 0).requests)}
    assert all(fault.end.seconds > 30 for fault in schedules[0].plan if isinstance(fault.end, For))
    assert {one.recovery for one in schedules} == {185}
    assert 0 < sum(one.age > 0 for one in schedules) < 15


@pytest.mark.parametrize("seed", range(5))
def test_the_first_five_schedules_have_each_of_the_default_faults(seed):
    store = Store(members=dict.fromkeys(("m1", "m2", "m3"), "x"), client=Client)

    drawn = [StoreSubject(store).draw(seed, number).families for number in range(5)]

    assert {name for families in drawn for _, name in families} == set(possible_families(store))
