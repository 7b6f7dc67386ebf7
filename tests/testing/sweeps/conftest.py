import pytest


@pytest.fixture(autouse=True)
def _own_folder(tmp_path, monkeypatch, pytestconfig):
    """Keep the reports of failures out of the project."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(pytestconfig.option, "kactors_replays", tmp_path)


@pytest.fixture(autouse=True)
def _own_summary(monkeypatch):
    """Show what a search has tested in the output of its test, and not in that of the session."""
    monkeypatch.setattr("kactors.pytest_plugin.caller._TestDisplay.say", staticmethod(print))
