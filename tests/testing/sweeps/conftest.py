import pytest


@pytest.fixture(autouse=True)
def _own_folder(tmp_path, monkeypatch):
    """Keep the reports of failures out of the project."""
    monkeypatch.chdir(tmp_path)
