"""Random programs do the same in both worlds."""

import re
from typing import Any

import pytest
from hypothesis import given, settings

from kactors.runtime import sim, stream
from tests.loops import run_live
from tests.runtime.contract.programs import Body, Interpreter, large_program, programs
from tests.seeds import for_seeds, usually

pytestmark = pytest.mark.slow


def in_the_simulated_world(body: Body, seed: int) -> Any:
    """Return what every task of the program saw, and how it ended."""
    return sim.run(Interpreter().run, body, seed=seed)


def in_the_live_world(body: Body, loop: str = "trio") -> Any:
    """Return the same, from trio or asyncio."""
    return run_live(loop, Interpreter().run, body, jumping=True)


def without_cancellations_in_groups(result: Any) -> str:
    """Return a result as text; asyncio raises one bare cancellation for a group of them."""
    text, before = repr((sorted(result[0].items()), result[1])), ""
    while text != before:
        before = text
        text = re.sub(r"(?<=[ (])cancelled, (?=cancelled)", "", text)
        text = text.replace("group(cancelled)", "cancelled")
    return re.sub(r"(?<=[ (])cancelled, |, cancelled", "", text)


def assert_same_on_asyncio(body: Body, expected: Any) -> None:
    """Compare what asyncio does with the result of another world."""
    result = in_the_live_world(body, "asyncio")
    assert without_cancellations_in_groups(result) == without_cancellations_in_groups(expected)


@for_seeds(range(usually(40, nightly=100)))
def test_both_worlds_do_the_same_at_length(seed: int) -> None:
    """Dozens of tasks, scopes and failures."""
    body = large_program(stream(seed, "program"))

    expected = in_the_live_world(body)

    assert in_the_simulated_world(body, seed) == expected
    assert_same_on_asyncio(body, expected)


@settings(max_examples=40, deadline=None)
@given(body=programs)
def test_both_worlds_do_the_same(body: Body) -> None:
    """Each task sees the same at the same times, whatever the order within an instant."""
    expected = in_the_live_world(body)

    assert_same_on_asyncio(body, expected)
    for seed in range(3):
        assert in_the_simulated_world(body, seed) == expected
