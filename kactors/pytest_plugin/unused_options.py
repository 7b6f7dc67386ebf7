"""Reports the options of a session that had no effect, because none of its tests was simulated."""

from typing import Any, Final

import pytest

from kactors.pytest_plugin.search_settings import given_search_options

#: The attribute of a report which says that a search has begun in the process that made it.
_HAS_SEARCHED: Final = "kactors_has_searched"


class UnusedOptions:
    """A pytest plugin that adds a line to the summary if no search has read the options.

    A search runs a test with many seeds or faults. The exit status does not change, because a
    script may pass the same options to every selection of tests.
    """

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._has_searched = False

    def note_search(self) -> None:
        """Record that a test has begun a search."""
        self._has_searched = True

    @pytest.hookimpl(tryfirst=True)  # before a worker of pytest-xdist sends the report
    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Pass the record from the process that runs a test to the one that prints the summary."""
        if self._has_searched:
            setattr(report, _HAS_SEARCHED, True)
        elif getattr(report, _HAS_SEARCHED, False):
            self._has_searched = True

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        """Name the options, unless the session was not meant to run any test."""
        config = self._config
        if self._has_searched or config.option.collectonly or config.getoption("setuponly", False):
            return
        if names := given_search_options(config):
            terminalreporter.line(
                f"kactors: {', '.join(names)} had no effect, because no test has searched seeds or "
                "faults. Select a test that uses `simulate`, `sweep` or the marker `kactors`, or "
                "add --kactors-simulate.",
                yellow=True,
            )


#: The key under which the stash of pytest's config holds the plugin.
UNUSED_OPTIONS: Final = pytest.StashKey[UnusedOptions]()
