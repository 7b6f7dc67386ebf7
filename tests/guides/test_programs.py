"""The guide to programs on simulated hosts keeps what it says."""

import pytest

from tests.guides.programs import load

pytestmark = pytest.mark.slow


def test_a_crash_between_two_steps_of_an_operator_doubles_its_object() -> None:
    guide = load("programs")

    assert guide.deployments_after(1) == 1
    assert guide.deployments_after(1, crash_after=0.1) == 2
