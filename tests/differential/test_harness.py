import itertools
from types import SimpleNamespace

import pytest

from tests.differential.harness import SCHEDULES, Comparison

pytestmark = pytest.mark.usefixtures("young_garbage_only")


def compare(result_of, *, name="fake", lines=("setup", "a()", "b()", "c()"), real=None, **more):
    """Compare an original whose results are 0, or in ``real``, with ``result_of(line, seed)``."""

    def original(lines, seed):
        return [(line, (real or {}).get(line, 0)) for line in lines]

    def imitation(lines, seed):
        return [(line, result_of(line, seed)) for line in lines]

    generator = SimpleNamespace(
        __name__=f"tests.differential.{name}",
        generate=lambda _: list(lines),
        RUNNERS=[original, imitation],
        **more,
    )
    return Comparison(generator, range(2))


def test_equal_results_pass():
    assert compare(lambda *_: 0).passed


def test_a_difference_fails_and_is_shown_once_with_the_lines_that_it_needs():
    comparison = compare(lambda line, _: int(line == "b()"))
    assert not comparison.passed
    assert comparison.examples == ["seed 0: setup ;; b()\n    imitation at b(): expected 0, got 1"]
    assert str(comparison).endswith("2 programs, 2 differences")


def test_a_difference_that_does_not_repeat_fails():
    calls = itertools.count()
    comparison = compare(lambda *_: int(next(calls) == 0))
    assert not comparison.passed
    assert "does not repeat" in str(comparison)


def test_a_runner_that_raises_fails_even_if_the_program_has_races():
    assert not compare(lambda *_: 1 / 0).passed
    assert not compare(lambda _, seed: 0 / seed, has_races=lambda _: True).passed


def test_an_original_that_raises_names_its_seed_and_program():
    def original(lines, seed):
        raise TimeoutError

    generator = SimpleNamespace(generate=lambda _: ["setup", "a()"], RUNNERS=[original])
    with pytest.raises(TimeoutError, match=r"seed 7: setup ;; a\(\)"):
        Comparison(generator, range(7, 9))


def test_an_accepted_difference_is_counted_only_for_its_generator():
    comparison = compare(lambda *_: "!NotSimulated", name="tasks", lines=["child()"])
    assert comparison.passed
    assert "2 accepted: child processes" in str(comparison)
    assert not compare(lambda *_: "!NotSimulated", lines=["child()"]).passed


def test_another_error_of_tls_is_accepted_only_after_that_socket_has_failed():
    def passes(first_line, first_result):
        real = {first_line: first_result, "s[0].send()": "!BrokenPipeError32"}
        simulated = real | {"s[0].send()": "!ConnectionResetError104"}
        return compare(lambda line, _: simulated[line], name="tls", lines=real, real=real).passed

    assert passes("s[0].recv()", "!SSLError5")
    assert not passes("s[1].recv()", "!SSLError5")
    assert not passes("s[0].recv()", "!TimeoutError")


def test_a_program_with_races_needs_one_seed_with_the_result_of_the_original():
    assert compare(lambda _, seed: seed - 30, has_races=lambda _: True).passed
    comparison = compare(lambda _, seed: seed - SCHEDULES, has_races=lambda _: True)
    assert not comparison.passed
    assert "for 1 of 2 programs with races (50.0%)" in str(comparison)


def test_a_race_excuses_no_difference_in_the_lines_before_it():
    def passes(odd_line):
        return compare(
            lambda line, seed: int(line == odd_line and seed < 2),
            has_races=lambda lines: "b()" in lines,
        ).passed

    assert (passes("a()"), passes("c()")) == (False, True)
