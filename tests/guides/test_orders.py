"""The shop runs with its usual commands, and a sweep finds the line that charges twice."""

import runpy
import shutil

import pytest

from kactors.evidence.acceptance import Acceptance
from tests.guides.programs import GUIDES
from tests.testing.installed_servers import needs_servers
from tests.testing.sweeps.test_sweep import called_with

pytestmark = [pytest.mark.slow, pytest.mark.nightly, needs_servers]


@pytest.fixture
def sweep_shop(monkeypatch, tmp_path):
    monkeypatch.chdir(shutil.copytree(GUIDES / "orders", tmp_path / "orders"))
    return runpy.run_path("test_orders.py")["test_an_order_is_charged_once"]


def test_a_sweep_finds_the_double_charge_although_the_losses_of_celery_are_accepted(sweep_shop):
    known = Acceptance.of(["test-failed:*:check:10ad08:*:with-*"])

    with (
        called_with(acceptance=known, faults=("reset",)),
        pytest.raises(AssertionError, match=r"\(for tasks.py:11\).*\n.*was charged twice"),
    ):
        sweep_shop()
