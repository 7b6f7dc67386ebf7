"""The services that nodes can ask."""

from typing import Any

import pytest

from kactors.runtime.random import stream
from kactors.testing.maelstrom.services import SERVICES, Service


def service(name: str, seed: int = 1) -> Service:
    return SERVICES[name](stream(seed, name))


def write(key: Any, value: Any) -> dict[str, Any]:
    return {"type": "write", "key": key, "value": value}


def read(key: Any) -> dict[str, Any]:
    return {"type": "read", "key": key}


@pytest.mark.parametrize("name", ["lin-kv", "seq-kv"])
def test_a_store_compares_and_sets(name: str) -> None:
    store = service(name)
    swap = {"type": "cas", "key": "x", "from": 1, "to": 2}

    assert store.answer("n0", read("x"))["code"] == 20
    assert store.answer("n0", swap)["code"] == 20
    assert store.answer("n0", {**swap, "create_if_not_exists": True}) == {"type": "cas_ok"}
    assert store.answer("n0", swap)["code"] == 22
    assert store.answer("n0", read("x")) == {"type": "read_ok", "value": 2}


def test_keys_and_values_are_any_json() -> None:
    store = service("lin-kv")
    store.answer("n0", write([1, {"a": 2}], {"deep": [None]}))

    assert store.answer("n1", read([1, {"a": 2}]))["value"] == {"deep": [None]}
    assert store.answer("n1", read("1"))["code"] == 20


def test_a_sequential_store_may_answer_late_but_never_goes_back() -> None:
    store = service("seq-kv")
    for value in range(20):
        store.answer("writer", write("x", value))
    seen = [store.answer("reader", read("x")).get("value", -1) for _ in range(30)]

    assert seen == sorted(seen)
    assert seen[0] < 19
    assert store.answer("writer", read("x"))["value"] == 19


@pytest.mark.parametrize(
    "request_body", [write("x", 0), {"type": "cas", "key": "x", "from": 0, "to": 0}]
)
def test_a_write_that_changes_nothing_may_take_place_in_the_past(
    request_body: dict[str, Any],
) -> None:
    """As in Maelstrom, it does not bring its client up to date."""
    seen = set()
    for seed in range(10):
        store = service("seq-kv", seed)
        for key in "xyz":
            store.answer("writer", write(key, 0))
        if "code" not in store.answer("reader", request_body):
            seen.add(store.answer("reader", read("z"))["type"])

    assert seen == {"read_ok", "error"}


def test_a_write_of_true_changes_a_value_of_one() -> None:
    store = service("seq-kv")
    for value in (1, True):
        store.answer("n0", write("x", value))

    assert store.answer("n0", read("x"))["value"] is True


def test_the_last_write_wins_in_the_end_and_not_before() -> None:
    store = service("lww-kv")
    store.answer("n0", write("x", 1))
    store.answer("n0", write("x", 2))
    seen = [store.answer("n1", read("x")).get("value") for _ in range(40)]

    assert len(set(seen)) > 1
    assert len(set(seen[-10:])) == 1


def test_the_oracle_counts() -> None:
    oracle = service("lin-tso")

    assert [oracle.answer("n0", {"type": "ts"})["ts"] for _ in range(3)] == [0, 1, 2]
    assert oracle.answer("n0", read("x"))["code"] == 10
