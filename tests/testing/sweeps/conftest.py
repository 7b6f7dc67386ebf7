import pytest


@pytest.fixture(autouse=True)
def _own_folder(tmp_path, monkeypatch, pytestconfig):
    """Keep the reports of failures out of the project."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(pytestconfig.option, "kactors_replays", tmp_path)
