"""Models: the store's own, and one that a user brings."""

from collections.abc import Hashable
from itertools import product

import attrs
import pytest

from kactors.checking.actions import Get, Key, Put, Value, perform
from kactors.checking.linearizability import Verdict, check
from kactors.checking.model import REFUSED, KeyValue, Model, Register, action_of
from kactors.checking.object_models import AppendStore, Call, LeaseModel, SetModel
from kactors.checking.operation import Operation
from kactors.runtime.random import stream
from tests.checking.histories import op, small_history
from tests.seeds import for_seeds


class Queue(Model[tuple[int, ...]]):
    """A first-in first-out queue: ``("push", n)`` and ``("pop",)``."""

    def initial(self) -> tuple[int, ...]:
        """The queue is empty."""
        return ()

    def step(self, state: tuple[int, ...], operation: Operation) -> tuple[int, ...] | REFUSED:
        """Push, or pop the oldest; popping an empty queue answers None."""
        match operation.action:
            case ("push", int(item)):
                return (*state, item)
            case _:
                head = state[0] if state else None
                known = operation.return_ns is not None
                return REFUSED if known and operation.result != head else state[1:]


def call(action: Hashable, begin: int, end: int, result: object = None) -> Operation:
    """One operation on a queue."""
    return Operation(client="q", action=action, result=result, call_ns=begin, return_ns=end)


def test_a_model_of_ones_own() -> None:
    """Initial and step are enough for the checker to judge a queue."""
    pushes = [call(("push", 1), 0, 10), call(("push", 2), 5, 15)]

    either_order = check([*pushes, call(("pop",), 20, 30, 2)], Queue())
    twice = check([*pushes, call(("pop",), 20, 30, 2), call(("pop",), 40, 50, 2)], Queue())

    assert either_order.verdict is Verdict.LINEARIZABLE
    assert twice.verdict is Verdict.NOT_LINEARIZABLE
    assert twice.failure is not None
    assert twice.failure.state == "(1,)"
    assert twice.failure.linearization[-1].result == 2


def test_models_do_not_judge_what_was_refused() -> None:
    """A model of one's own never sees an operation that certainly did not happen."""
    refused = attrs.evolve(call(("push", 1), 0, 10), error="full")

    assert check([refused, call(("pop",), 20, 30)], Queue()).verdict is Verdict.LINEARIZABLE


@for_seeds(range(300))
def test_a_register_is_a_store_of_one_key(seed: int) -> None:
    """The quick model of one key takes every step that the general one takes."""
    register, store = Register("x"), KeyValue(("x",))
    held: Value | None = None
    for operation in small_history(stream(seed)):
        if {"x"} != _keys(operation):
            continue

        quick, general = register.step(held, operation), store.step((held,), operation)

        assert quick == (general if general is REFUSED else general[0])
        assert register.readonly(operation) is store.readonly(operation)
        held = quick if quick is not REFUSED else held


def _keys(operation: Operation) -> set[str]:
    touched: dict[Key, Value] = {}
    for key in ("x", "y", "z"):
        if f"'{key}'" in str(operation.action):
            touched[key] = 0
    perform(dict(touched), action_of(operation))
    return set(map(str, touched))


def test_what_only_reads_changes_no_state() -> None:
    """The search relies on it: a step of a read-only operation gives the state back."""
    model = KeyValue(("x", "y", "z"))
    states = [(None, 1, 2), (0, None, 1), (2, 2, 2), (None, None, None)]
    seen = 0
    for seed in range(300):
        for operation in small_history(stream(seed)):
            for state in states if model.readonly(operation) else []:
                after = model.step(state, operation)
                assert after in (REFUSED, state)
                seen += 1

    assert seen > 500


def test_equal_effects_are_interchangeable() -> None:
    """The search relies on it: operations of one effect take every state to the same one."""
    model = KeyValue(("x", "y", "z"))
    by_effect: dict[Hashable, Operation] = {}
    pairs = 0
    for seed in range(300):
        for operation in small_history(stream(seed)):
            other = by_effect.setdefault(model.effect(operation), operation)
            for state in [(None, 1, 2), (0, None, 1), (2, 2, 2)]:
                assert model.step(state, operation) == model.step(state, other)
                pairs += other is not operation

    assert pairs > 500


def test_lost_writes_that_nobody_saw_are_left_out() -> None:
    """A put of unknown outcome is kept if its value was read, and dropped if it was not."""
    seen, unseen = op(Put("x", 1), 0, None), op(Put("x", 2), 0, None)

    (part,) = KeyValue().split([seen, unseen, op(Get("x"), 5, 6, 1)])

    assert seen in part.operations
    assert unseen not in part.operations


def test_a_key_on_its_own_is_a_register_which_may_need_no_search() -> None:
    parts = KeyValue().split([op(Put("x", "1"), 0, 1), op(Get("y"), 2, 3)])

    assert [type(part.model) for part in parts] == [Register, Register]
    assert all(part.model.shortcut(part.operations) is not None for part in parts)


class Toggle:
    """Each flip answers the state before it."""

    def initial(self):
        return False

    def step(self, state, operation):
        return not state if operation.result == state else REFUSED

    def describe(self, state):
        return "on" if state else "off"


def test_any_object_with_initial_and_step_is_a_model():
    history = [op("flip", 0, 1, False), op("flip", 2, 3, False)]

    assert check(history, Toggle()).failure.states == ("off", "on")
    with pytest.raises(TypeError, match="str is not a model"):
        check(history, "toggle")


def test_an_object_refuses_an_operation_that_it_does_not_know():
    with pytest.raises(TypeError, match=r"SetModel knows add, .*, not pop\(\)"):
        check([op(Call("pop"), 0, 1)], SetModel())


@pytest.mark.parametrize(("element", "answer"), [*product([1, 2], [False, True])])
def test_a_set_contains_what_was_added(element, answer):
    history = [op(Call("add", 1), 0, 1), op(Call("contains", element), 2, 3, answer)]

    assert bool(check(history, SetModel())) == (answer == (element == 1))


@pytest.mark.parametrize(("size", "start"), [(16, "frozenset({0, 1, "), (17, "the elements of")])
def test_a_failure_lists_a_set_of_up_to_sixteen_elements(size, start):
    adds = [op(Call("add", n), 2 * n, 2 * n + 1) for n in range(size)]

    assert check([*adds, op(Call("read"), 90, 91, ())], SetModel()).failure.state.startswith(start)


def test_a_text_that_no_read_has_seen_is_not_remembered():
    append = op(Call("append", "a"), 0, 1)

    assert AppendStore().step("", append) == AppendStore(["ab"]).step("", append) == "a"
    assert "no read has seen" in AppendStore(["b"]).step("", append)


@pytest.mark.parametrize(
    ("name", "at_s", "answer", "holds"),
    [
        ("acquire", 0.9, True, False),
        ("acquire", 1, True, True),
        ("read", 1, "a", True),
        ("read", 1.1, "a", False),
    ],
)
def test_in_its_last_instant_a_lease_may_be_held_or_taken(name, at_s, answer, holds):
    at_ns = int(at_s * 1e9)
    history = [op(Call("acquire", 1), 0, 0, True), op(Call(name), at_ns, at_ns, answer, "b")]

    assert bool(check(history, LeaseModel())) == holds
