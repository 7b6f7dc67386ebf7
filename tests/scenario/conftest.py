"""Fixtures that spare the tests of scenarios starts of clusters and whole runs."""

import pytest

from kactors.scenario.oracles import end_state
from tests.scenario import shared_starts
from tests.seeds import usually


@pytest.fixture(scope="package", autouse=True)
def _shared_starts_are_closed():
    yield
    shared_starts.close_all()


@pytest.fixture
def one_reference(monkeypatch: pytest.MonkeyPatch) -> None:
    """Spare the varied runs without faults, which could only excuse random values."""
    monkeypatch.setattr(end_state, "VARIANTS", usually(1, nightly=end_state.VARIANTS))
