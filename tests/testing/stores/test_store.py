"""Mistakes in the description of a store end in errors that name them."""

from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.cli.protocols.store import store as command
from kactors.faults import At, Bounce, FaultPlan, For, StalledDisk
from kactors.testing.stores import Store, StoreError
from kactors.testing.stores.ready_made import READY_MADE, EtcdGatewayClient
from kactors.testing.stores.run import Schedule, StoreSubject
from kactors.testing.stores.schedule import possible_faults


class NoWrite:
    """A client that only reads."""

    def read(self, key: str) -> None:
        """Return nothing."""


class WrongWrite(NoWrite):
    """A client with a method that lacks an argument."""

    def write(self, key: str) -> None:
        """Do nothing."""


class Coroutines(NoWrite):
    """A client of asyncio."""

    async def write(self, key: str, value: str) -> None:
        """Do nothing."""


@pytest.mark.parametrize(
    ("wrong", "message"),
    [
        ({"members": {}}, "members: give a dict"),
        ({"members": ["a"]}, "members: give a dict"),
        ({"members": {"a/b": "x"}}, "'a/b' is not a valid host name"),
        ({"members": {"a": ""}}, "a needs a command"),
        ({"members": {"a": []}}, "a needs a command"),
        ({"members": {"a": 5}}, "a needs a command"),
        ({"promise": "fast"}, "'fast' is not one of linearizable, durable"),
        ({"faults": "fire"}, "'fire' is not one of power"),
        ({"operations": "split"}, "'split' is not one of snapshot, transfer"),
        ({"operations": "transfer"}, "EtcdGatewayClient has no method 'transfer'"),
        ({"spares": "b"}, "spares: 'b' is not one of a"),
        ({"spares": "a"}, "at least one member has to belong to the group"),
        ({"start": -1}, "start: -1 is not a positive number of seconds"),
        ({"recovery": "long"}, "recovery: 'long' is not a positive number of seconds"),
        ({"clients": 0}, "clients: 0 is not a whole number from 1 to 100"),
        ({"keys": 1.5}, "keys: 1.5 is not a whole number"),
        ({"rate": "high"}, "rate: 'high' is not a positive number"),
        ({"duration": float("nan")}, "duration: nan is not a positive number"),
        ({"isolation": "strong"}, "isolation: 'strong' is not one of read-uncommitted"),
        ({"setup": "CREATE TABLE"}, "setup: give a function"),
        ({"client": 3}, "client: give a class"),
        ({"client": NoWrite}, "NoWrite has no method 'write'"),
        ({"client": WrongWrite}, "WrongWrite.write has to take"),
        ({"client": Coroutines}, "Coroutines.write is a coroutine"),
    ],
)
def test_a_wrong_value_is_named(wrong: dict[str, Any], message: str) -> None:
    with pytest.raises(StoreError, match=message):
        Store(**{"members": {"a": "x"}, "client": EtcdGatewayClient, **wrong})


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("x = 1", "has no store: write one"),
        ("x = (", "'(' was never closed (in store.py:1)"),
        ("import nothing_like_it", "ModuleNotFoundError"),
        ("raise SystemExit(3)", "SystemExit"),
        ("from kactors.testing.stores import Store\nStore(members={}, client=1)", "members: give"),
        ("from kactors.testing.stores import Store\nStore()", "missing 2 required"),
    ],
)
def test_a_file_without_a_store_ends_in_a_clear_error(
    tmp_path: Path, text: str, message: str
) -> None:
    file = tmp_path / "store.py"
    file.write_text(text)

    result = CliRunner().invoke(main, ["store", str(file)])

    assert result.exit_code == 2
    assert message in result.output


def test_the_command_names_the_stores_that_are_ready_made() -> None:
    assert all(name in (command.help or "") for name in READY_MADE)
    assert "etcd-serializable" in CliRunner().invoke(main, ["store", "missing.py"]).output


def test_a_schedule_is_its_own_replay_file() -> None:
    schedule = Schedule(7, FaultPlan((Bounce("m1", start=At(1), end=For(2)),)), 3, 5.0)

    assert Schedule.from_json(schedule.to_json()) == schedule


@pytest.mark.parametrize("text", ["", "[]", "{}", '{"seed": 1, "clients": 0, "faults": []}'])
def test_another_file_is_no_replay(text: str) -> None:
    with pytest.raises(StoreError, match="replay file"):
        Schedule.from_json(text)


def test_a_client_may_have_static_methods() -> None:
    methods = {
        "read": staticmethod(lambda _key: None),
        "write": classmethod(lambda _, _k, _v: None),
    }

    assert Store(members={"a": "x"}, client=type("Client", (), methods))


def test_schedules_have_only_the_faults_that_a_store_names() -> None:
    subject = StoreSubject(
        Store(members={"a": "x"}, client=EtcdGatewayClient, faults=("power", "network"))
    )

    kinds = {type(fault) for number in range(30) for fault in subject.draw(1, number).plan}

    assert kinds == {Bounce, StalledDisk}  # a disk stalls just before some power failures


def test_a_cut_is_one_link_and_the_network_is_a_family() -> None:
    store = Store(members=dict.fromkeys("abc", "x"), client=EtcdGatewayClient)

    assert possible_faults(store, "cut") == ["cut"]
    assert {"cut", "partition", "isolate"} < set(possible_faults(store, "network"))
    assert "network" in store.faults
