"""Receipts keep a request from being applied twice, whatever is forgotten; the stored format."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.entities.entity import Kind
from kactors.entities.messages import Deliver, TryAgain
from kactors.entities.placement import key_of, shard_of
from kactors.entities.record import Events, Mark, Post, Receipt, Record, Reminder
from kactors.entities.replicated_store import EntityTables, GetDue, Load, Remove, Save
from kactors.entities.store import Row
from kactors.replication.values import COMMAND_LIMITS, pack, unpack
from kactors.wire import EncodeError
from tests.entities.notebooks import Notebook, Page

SECOND = 1_000_000


def attempt(client, stamp, oldest):
    return Deliver(b"", client, stamp, oldest, False, 1)


@given(
    st.lists(
        st.tuples(
            st.integers(0, 2),
            st.integers(1, 6),
            st.integers(0, 3),
            st.sampled_from([0, 10, 70_000]),
            st.integers(0, 1500),
        ),
        min_size=10,
        max_size=40,
    )
)
def test_no_order_of_attempts_and_no_clock_lets_a_request_run_twice(attempts):
    record, outcomes = Record(b"", {}), {}
    for client, step, earlier, size, now in attempts:
        request = attempt(client, step * 200 * SECOND, (step - earlier) * 200 * SECOND)
        try:
            outcome = record.outcome_of(request)
        except TryAgain:
            continue
        assert outcome == outcomes.get((client, step))
        if outcome is None:
            outcome = outcomes[client, step] = bytes([client, step]) + bytes(size)
            record = record.with_receipt(request, outcome)
            if now % 2 or size > 10:  # otherwise it shares the commit of the next one
                record = Record.decode(record.pruned(now * SECOND).encode())


@pytest.mark.parametrize(
    ("clients", "seconds_between", "receipts"), [(1, 1, 1), (3, 1, 3), (1000, 100, 4)]
)
def test_only_the_receipts_that_may_be_needed_are_kept(clients, seconds_between, receipts):
    record = Record(b"", {})
    for number in range(1, 100):
        now = number * seconds_between * SECOND
        record = record.with_receipt(attempt(number % clients, now, now), b"answer").pruned(now)
    assert len(record.receipts) == receipts


#: Format 1: an entity's record, the command that has stored it, and a snapshot of the store.
RECORD = bytes.fromhex(
    "0194c4149194d6065061676581a56c696e657391a178909081a5616c61726d930700c4016d9194010302c4017201"
)
COMMAND = bytes.fromhex(
    "c7540095ad656e7469746965732e7361766591ae4e6f7465626f6f6b3a6125324631910191c42e0194c4149194d6"
    "065061676581a56c696e657391a178909081a5616c61726d930700c4016d9194010302c40172019107"
)
SNAPSHOT = bytes.fromhex(
    "950195b2746865206275696c742d696e2073746f7265010081a161c71f0095af656e7469746965732e6d656d6265"
    "72a1610591a84e6f7465626f6f6bc081a1610081ae4e6f7465626f6f6b3a61253246310181ae4e6f7465626f6f6b"
    "3a6125324631c42e0194c4149194d6065061676581a56c696e657391a178909081a5616c61726d930700c4016d91"
    "94010302c401720181ae4e6f7465626f6f6b3a612532463107"
)


def test_data_in_format_1_opens():
    replayed, restored = EntityTables(), EntityTables()
    command = unpack(COMMAND, COMMAND_LIMITS)
    assert isinstance(command, Save)
    replayed.apply(command)
    restored.restore(unpack(SNAPSHOT, COMMAND_LIMITS))
    key = key_of("Notebook", "a/1")
    assert (key, shard_of(key)) == ("Notebook:a%2F1", "Notebook:97")
    for tables in (replayed, restored):
        assert tables.query(Load([key])) == [[1, RECORD]]
        assert tables.query(GetDue([shard_of(key)], 7, 10)) == [key]
    assert list(restored.members) == ["a"]
    record = Record.decode(RECORD)
    assert Kind(Notebook).decode(record.state) == Page(["x"])
    reminders, receipts = {"alarm": Reminder(7, 0, b"m")}, (Receipt(1, 3, 2, b"r"),)
    assert record == Record(record.state, reminders, receipts, 1)


@pytest.mark.parametrize(
    "fields",
    [
        {"outbox": {"Notebook:2": (Post(5, b"p"),)}},
        {"marks": {"Notebook:2": Mark(5, b"e")}},
        {"events": Events(9, 4, (b"a", b"b"))},
        {"deleted_ms": 8},
    ],
)
def test_a_record_of_format_1_takes_the_fields_of_format_2(fields):
    record = Record.decode(RECORD)
    extended = record._replace(**fields).with_check(lambda: 1)
    assert extended.encode()[0] == 2
    assert Record.decode(extended.encode()) == extended


@pytest.mark.parametrize("horizon", [5, 1 << 50])
@pytest.mark.parametrize("order", [1, -1])
def test_the_floor_keeps_the_highest_horizon_beside_data_of_release_0_4_0(horizon, order):
    with_horizon_1000 = bytes.fromhex("0194c4008090cd03e8")
    tables = EntityTables()
    for data in (with_horizon_1000, Record(b"", {}, horizon=horizon).floor_data())[::order]:
        version = tables.floor.version + 1
        tables.apply(Save(("Notebook:1",), (version,), (RECORD,), (None,)))
        tables.apply(Remove((Row("Notebook:1", version, data),)))
    assert Record.decode(tables.floor.data) == Record(b"", {}, horizon=max(horizon, 1000))


def test_the_largest_record_that_is_accepted_fits_into_a_command():
    events = Events(1, 1000, (bytes(131),) * 1000)
    marks = {f"{number:02000}": Mark(1 << 62, bytes(2000)) for number in range(9)}
    outbox = {"Notebook:2": (Post(1 << 62, bytes(250 << 10)),)}
    record = Record(bytes(400 << 10), {}, outbox=outbox, marks=marks, events=events)
    for client in range(200):
        record = record.with_receipt(attempt(client, 1, 1), bytes(1000))
    with pytest.raises(EncodeError, match="together"):
        record.check_size(bytes(55 << 10))
    record.check_size(outcome := bytes(54 << 10))
    data = record.with_receipt(attempt(1000, 1, 1), outcome).pruned(1).encode()
    assert pack(Save(("k" * 2000,), (1,), (data,), (None,)), COMMAND_LIMITS)
