"""Behaviours: which annotation counts, and what is drawn."""

from math import inf

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.node.errors import MalformedBehaviour
from kactors.node.runtime.behaviour import behaviour_of, draw_fate, memory_limit_of
from kactors.runtime.random import stream
from tests.node.objects import pod


def test_the_annotation_for_one_container_wins_over_that_for_all() -> None:
    said = {"run-seconds.main": "7", "run-seconds": "3"}
    for behaviour in (said, dict(reversed(said.items()))):
        found = pod(behaviour=behaviour)
        assert str(behaviour_of(found, "main").run_seconds) == "7"
        assert str(behaviour_of(found, "other").run_seconds) == "3"


def test_containers_run_for_ever_only_where_they_would_be_restarted() -> None:
    """Init containers take a second, those of jobs five, unless they do nothing at all."""
    assert str(behaviour_of(pod(), "main").run_seconds) == "never"
    assert str(behaviour_of(pod(restartPolicy="Never"), "main").run_seconds) == "5"
    assert str(behaviour_of(pod(), "main", init=True).run_seconds) == "1"
    for image, ends in (("registry.k8s.io/pause:3.10", "never"), ("pauser", "5")):
        idle = pod(restartPolicy="Never", containers=[{"name": "main", "image": image}])
        assert str(behaviour_of(idle, "main").run_seconds) == ends
    sidecar = {"name": "side", "image": "x", "restartPolicy": "Always"}
    beside = pod(restartPolicy="Never", initContainers=[sidecar])
    assert str(behaviour_of(beside, "side").run_seconds) == "never"


def test_an_unknown_key_is_refused() -> None:
    """A misspelt annotation would otherwise be ignored without a word."""
    with pytest.raises(MalformedBehaviour, match="did you mean 'exit-code'"):
        behaviour_of(pod(behaviour={"exit-cod": "1"}), "main")


def test_a_pod_may_declare_a_metric() -> None:
    """Autoscalers read it; containers behave as they would without it."""
    assert behaviour_of(pod(behaviour={"metric.requests": "5"}), "main") == behaviour_of(
        pod(), "main"
    )


def test_a_container_above_its_memory_limit_is_killed_after_a_second() -> None:
    behaviour = behaviour_of(pod(behaviour={"memory-bytes": "2000"}), "main")
    fate = draw_fate(behaviour, stream(0, "fate"), memory_limit=1000)
    assert (fate.ends, fate.exit_code, fate.reason) == (1.0, 137, "OOMKilled")


def test_who_hangs_does_not_end() -> None:
    behaviour = behaviour_of(pod(behaviour={"hang-seconds": "3", "run-seconds": "9"}), "main")
    assert draw_fate(behaviour, stream(0, "fate")).ends == inf


@given(st.integers(0, 2**32))
def test_one_stream_gives_one_fate(seed: int) -> None:
    said = {"run-seconds": "exponential(9)", "exit-code": "choice(0:1,1:1)"}
    behaviour = behaviour_of(pod(behaviour=said), "main")
    one, other = (draw_fate(behaviour, stream(seed, "fate")) for _ in range(2))
    assert one == other
    assert (one.reason == "Completed") == (one.exit_code == 0)
    assert one.ready >= one.up


@pytest.mark.parametrize(("of_pod", "limit"), [({}, None), ({"memory": "1Ki"}, 1024)])
def test_a_memory_limit_of_zero_is_no_limit(of_pod: dict[str, str], limit: int | None) -> None:
    container = {"resources": {"limits": {"memory": "0"}}}
    assert memory_limit_of(pod(resources={"limits": of_pod}), container) == limit


@pytest.mark.parametrize("key", ["exit-code", "memory-bytes"])
def test_a_code_or_a_size_cannot_be_never(key: str) -> None:
    with pytest.raises(MalformedBehaviour, match=f"{key}: only a time"):
        behaviour_of(pod(behaviour={key: "never"}), "main")


def test_a_probability_of_never_is_zero() -> None:
    assert str(behaviour_of(pod(behaviour={"pull-failure": "never"}), "main").pull_failure) == "0"
