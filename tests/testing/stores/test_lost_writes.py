"""The final reads tell lost writes from stale reads, and neither hides the other."""

import time  # noqa: TID251 - clients get virtual time

import attrs
import pytest

from kactors.checking import Cas, Get, Put
from kactors.testing.stores.registers import Registers
from kactors.testing.stores.workload import FINAL_CLIENT
from tests.checking.histories import op
from tests.testing.stores.test_workloads import SHORT, run, store_of

STALE, LOST = "not-linearizable:a-stale-read", "not-linearizable:a-lost-write"


def put(key, value):
    return "client", Put(key, value), None


def unanswered_put(key, value):
    return "impatient", Put(key, value), None


def get(key, value):
    return "client", Get(key), value


def final(key, value):
    return FINAL_CLIENT, Get(key), value


def ids_of(steps, promise="linearizable", accepted=()):
    history = [
        op(action, 2 * number, None if client == "impatient" else 2 * number + 1, result, client)
        for number, (client, action, result) in enumerate(steps)
    ]
    schedule = attrs.evolve(SHORT, accepted=accepted)
    checked = Registers(store_of(promise=promise), schedule, lambda: 0).check(history, is_read=True)
    return [violation.finding.id for violation in checked.violations]


OVERWRITE = [put("x", "1"), put("x", "2")]
LAGGING = [step for n in range(3, 200) for step in (put("x", f"{n}"), get("x", f"{n - 1}"))]
CAS = ("client", Cas("x", "1", "2"), True)


@pytest.mark.slow
@pytest.mark.parametrize("accepted", [(), (STALE,), (LOST,)])
@pytest.mark.parametrize(
    ("steps", "ids"),
    [
        ([*OVERWRITE, final("x", "1")], [LOST]),
        ([*OVERWRITE, get("x", "2"), get("x", "1"), final("x", "1")], [LOST]),
        ([*OVERWRITE, get("x", "1"), final("x", "2")], [STALE]),
        ([*OVERWRITE, final("x", "1"), final("x", "2")], [STALE]),
        ([*OVERWRITE, final("x", "2"), final("x", "1")], [LOST]),
        ([put("x", "1"), get("x", None), put("x", "2"), final("x", "2")], [STALE]),
        (
            [put("x", "1"), get("x", None), get("x", "1"), put("x", "2"), final("x", "1")],
            [LOST, STALE],
        ),
        ([unanswered_put("x", "1"), get("x", "1"), final("x", None)], [LOST]),
        ([*OVERWRITE, get("x", None), get("x", "2"), final("x", "1")], [LOST, STALE]),
        ([*OVERWRITE, *LAGGING, put("x", "last"), final("x", "199")], [LOST, STALE]),
        ([*OVERWRITE, *LAGGING, put("y", "a"), put("y", "b"), final("y", "a")], [LOST, STALE]),
        (
            [put("y", "a"), put("y", "b"), get("y", "a"), *OVERWRITE, *LAGGING, final("y", "a")],
            [LOST, STALE],
        ),
        ([unanswered_put("x", "1"), get("x", "1"), put("x", "2"), final("x", "1")], [LOST]),
        ([unanswered_put("x", "1"), put("x", "2"), final("x", "1")], []),
        ([put("x", "1"), unanswered_put("x", "2"), final("x", "1")], []),
    ],
)
def test_a_write_is_lost_if_the_last_read_of_its_key_lacks_it(steps, ids, accepted):
    assert ids_of(steps, accepted=accepted) == ids


@pytest.mark.parametrize(
    ("steps", "ids"),
    [
        ([*OVERWRITE, final("x", "1")], [LOST]),
        ([*OVERWRITE, get("x", "1"), final("x", "2")], []),
        ([unanswered_put("x", "1"), get("x", "1"), CAS, final("x", "1")], [LOST]),
        ([unanswered_put("x", "1"), get("x", "1"), put("x", "2"), final("x", "1")], []),
    ],
)
def test_a_durable_store_is_blamed_only_for_its_final_reads(steps, ids):
    assert ids_of(steps, "durable") == ids


@pytest.mark.parametrize("promise", ["linearizable", "durable"])
@pytest.mark.parametrize(("last_value", "ids"), [("2", [LOST]), ("3", [])])
def test_a_cas_cannot_have_replaced_a_put_that_it_overlaps_with(promise, last_value, ids):
    history = [
        op(Put("x", "1"), 0, 1),
        op(Cas("x", "1", "2"), 2, 4, True),
        op(Put("x", "3"), 3, 5, client="other"),
        op(Get("x"), 6, 7, last_value, FINAL_CLIENT),
    ]

    checked = Registers(store_of(promise=promise), SHORT, lambda: 0).check(history, is_read=True)

    assert [violation.finding.id for violation in checked.violations] == ids


def ignores_overwrites(self, key, value):
    time.sleep(0.001)
    self.values.setdefault(key, value)


def test_a_store_that_may_read_stale_values_may_not_lose_a_write():
    outcome = run(store_of({"write": ignores_overwrites}), seconds=1.0, accepted=(STALE,))

    assert [finding.id for finding in outcome.new_findings] == [LOST]


def test_a_store_that_still_lags_at_the_first_final_read_has_lost_nothing():
    first_values = {}

    def write(self, key, value):
        first_values.setdefault(key, value)
        self.values[key] = value

    def read(self, key):
        time.sleep(0.001)
        return (first_values if time.monotonic() < 1.8 else self.values).get(key)

    outcome = run(store_of({"write": write, "read": read}), seconds=1.0)

    reads = [one for one in outcome.history if (one.client, one.action) == (FINAL_CLIENT, Get("x"))]
    assert reads[0].result != reads[-1].result
    assert [finding.id for finding in outcome.findings] == [STALE]


def test_a_late_answer_of_a_member_that_has_no_values_yet_is_a_stale_read():
    def read(self, key):
        is_behind = self.member == "m2" and time.monotonic() < 1.0
        time.sleep(1.5 if is_behind else 0.001)
        return None if is_behind else self.values.get(key)

    outcome = run(store_of({"read": read}, members=("m1", "m2")), seed=3, seconds=4.0, burst=1)

    assert {finding.id for finding in outcome.findings} == {STALE}
