import pytest

from kactors.system import platforms


@pytest.fixture(autouse=True)
def _on_amd64(monkeypatch):
    """Let the archives of these tests, which are for amd64, be for this machine."""
    monkeypatch.setattr(platforms, "architecture", lambda: "amd64")


@pytest.fixture(autouse=True)
def cache(tmp_path, monkeypatch):
    """Return an empty cache, which takes the place of the user's."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    return tmp_path / "cache"
