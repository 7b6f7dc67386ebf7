"""Support for hypothesis: each example gets the same fresh cluster, in a copy of the process."""

import pickle
import traceback
from collections.abc import Callable, Generator
from contextlib import contextmanager
from typing import Any

import pytest
lazy from hypothesis import HealthCheck, settings

from kactors.forks.forked_process import Death, in_copy
from kactors.testing.sweeps.causes import finding_of
lazy from kactors.evidence.notice import Notice
lazy from kactors.operators.marked_tests.run import Running
lazy from kactors.operators.scripted.records import Facts


def has_examples(item: pytest.Item) -> bool:
    """Return whether a test uses hypothesis."""
    return hasattr(getattr(item, "obj", None), "hypothesis")


@contextmanager
def fork_examples(item: pytest.Item, running: "Running") -> Generator[None]:
    """Run each example of a hypothesis test in a copy of the process; ignore other tests."""
    if not has_examples(item):
        yield
        return
    test: Any = item.obj  # type: ignore[attr-defined]
    function = getattr(test, "__func__", test)
    before: Any = getattr(function, "_hypothesis_internal_use_settings", settings.default)
    # The fixture is reset for each example: that is what the copies are for.
    function._hypothesis_internal_use_settings = settings(
        before,
        deadline=None,
        suppress_health_check=[
            *before.suppress_health_check,
            HealthCheck.function_scoped_fixture,
            HealthCheck.too_slow,
        ],
    )
    inner = test.hypothesis.inner_test

    def run_example(*args: Any, **kwargs: Any) -> None:
        result = in_copy(lambda: _call(inner, args, kwargs, running))
        assert not isinstance(result, Death), f"the process of an example {result.why}"
        problem, finding, running.further, running.facts = result
        if problem is not None:
            running.finding = finding
            raise problem

    test.hypothesis.inner_test = run_example
    try:
        yield
    finally:
        test.hypothesis.inner_test = inner
        function._hypothesis_internal_use_settings = before


def _call(
    inner: Callable[..., object], args: Any, kwargs: Any, running: "Running"
) -> "tuple[BaseException | None, Notice | None, list[Notice], Facts]":
    """Run an example; return its exception in a form for pickle, its findings, and its facts."""
    running.facts = None
    problem: BaseException | None = None
    finding = None
    try:
        inner(*args, **kwargs)
        if running.cluster is not None:
            running.cluster.finish()
    except BaseException as raised:  # noqa: BLE001 - raised again in the process of hypothesis
        problem, finding = raised, finding_of(raised)
        text = "".join(traceback.format_exception(raised))
        try:
            pickle.loads(pickle.dumps(problem))  # noqa: S301 - our own
        except Exception:  # noqa: BLE001 - whatever its class does when it is pickled
            problem = AssertionError(f"{type(raised).__name__}: {raised}")
        if type(raised).__module__.partition(".")[0] != "hypothesis":
            problem.add_note(f"in an example:\n{text}")
            running.note_further(raised)
    return problem, finding, running.further, running.recorded()
