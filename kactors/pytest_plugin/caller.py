"""A running test as the caller of a search: its options, progress and coverage."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest

from kactors.pytest_plugin.interrupts import INTERRUPTS
from kactors.pytest_plugin.progress import Progress
from kactors.pytest_plugin.search_settings import SearchSettings
from kactors.pytest_plugin.unused_options import UNUSED_OPTIONS
from kactors.pytest_plugin.verdicts import COVERAGE, VERDICTS, scope_of
from kactors.search.display import Advance, Display, Tally
from kactors.testing.sweeps.caller import Caller


def node_id_of(item: pytest.Item) -> str:
    """Return the argument that selects a test, from the directory in which pytest was started."""
    path = os.path.relpath(item.path, item.config.invocation_params.dir)
    _, colons, rest = item.nodeid.partition("::")
    return path + colons + rest


class _TestDisplay(Display):
    """Shows progress beside the test's name, and messages in the summary of the session."""

    def __init__(self, item: pytest.Item) -> None:
        self._item = item

    def say(self, text: str) -> None:
        self._item.user_properties.append((COVERAGE, text))

    @contextmanager
    def progress(self, label: str, total: int | None = None) -> Iterator[Advance]:
        line, tally = Progress(self._item), Tally(label, total)

        def advance(count: int, _note: str | None) -> None:
            tally.done += count
            line(str(tally))

        try:
            yield advance
        finally:
            line.end()


def caller_of(item: pytest.Item) -> Caller:
    """Return the caller with the options of a test's session, whose search is about to begin."""
    settings, folder = SearchSettings.of(item.config), item.config.invocation_params.dir
    if Path.cwd() != folder:  # the test has changed it, but the user's next command runs there
        settings = settings._replace(replays=folder / settings.replays)
    verdicts, interrupts = item.config.stash[VERDICTS], item.config.stash[INTERRUPTS]
    interrupts.arm()
    return Caller(
        test=node_id_of(item),
        replay=item.config.getoption("--kactors-replay"),
        timing=item.config.getoption("--kactors-timing"),
        is_simulated=item.config.getoption("--kactors-simulate"),
        is_strict=item.config.getoption("--kactors-strict"),
        scope=scope_of(item),
        acceptance=verdicts.acceptance,
        keep_going=item.config.getoption("--kactors-keep-going"),
        on_search=item.config.stash[UNUSED_OPTIONS].note_search,
        on_found=partial(interrupts.note_finding, item.nodeid),
        on_verdict=verdicts.pending.append,
        on_interrupt=partial(interrupts.stop, item.session),
        display=_TestDisplay(item),
        **settings._asdict(),
    )
