"""A limit of CPU time."""

import itertools

import pytest

from kactors.search.cpu_limit import TookTooLong, cpu_limit

# An error that is raised at the start of an except clause stays Python's current exception.
pytestmark = pytest.mark.own_copy


def spin() -> None:
    for _ in itertools.count():
        pass


class Slow:
    """An object whose end takes long: what is raised there is lost."""

    def __del__(self) -> None:
        spin()


def spin_twice() -> None:
    Slow()
    spin()


def limited(program, seconds: float) -> None:
    with cpu_limit(seconds):
        program()


def test_code_that_never_ends_is_interrupted() -> None:
    with pytest.raises(TookTooLong):
        limited(spin, 0.05)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_an_interruption_that_was_lost_comes_again() -> None:
    with pytest.raises(TookTooLong):
        limited(spin_twice, 0.05)


def spin_and_catch() -> None:
    while True:
        try:  # noqa: SIM105 - as users write it
            spin()
        except:  # noqa: E722 - the point of the test
            pass


@pytest.mark.slow
def test_a_loop_that_catches_everything_is_interrupted() -> None:
    with pytest.raises(TookTooLong):
        limited(spin_and_catch, 0.05)


def test_code_that_ends_is_left_alone() -> None:
    limited(lambda: None, 5)
