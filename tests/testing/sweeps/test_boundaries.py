"""The parts of a sweep at the edges of their counts and times."""

import linecache
from unittest.mock import Mock

import pytest

from kactors.errors import UntestedWarning
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage
from kactors.search.runner import Runner
from kactors.testing.sweeps.aims import recovery_of
from kactors.testing.sweeps.caller import Caller
from kactors.testing.sweeps.run import _FAILED_STARTS_MAX, Run
from kactors.testing.sweeps.start import _abandoned_at_end
from kactors.testing.sweeps.sweep import _replay
from tests.testing.sweeps.test_verdicts import POINTS


def test_a_recovery_begins_directly_after_the_point_of_the_fault():
    aim = Mock(victim="db", is_at=lambda event: event is POINTS[0])

    assert recovery_of(aim=aim, events=POINTS, usual=frozenset()) == [POINTS[1]]


@pytest.mark.parametrize(
    ("starts", "seconds", "ends"),
    [
        (_FAILED_STARTS_MAX, 6, True),
        (_FAILED_STARTS_MAX, 5, False),
        (_FAILED_STARTS_MAX - 1, 6, False),
    ],
)
def test_failed_starts_end_a_run_once_they_outlast_a_stall(starts, seconds, ends, monkeypatch):
    monkeypatch.setattr(f"{Run.__module__}._awaits_restart", lambda _: True)
    run, program = Mock(_failed_starts={}, _has_faults=lambda: False, _test=Mock(stall=5)), Mock()

    for time in (0, *[1] * (starts - 2), seconds):
        run._world.time = time
        Run._count_failed_start(run, program)

    assert run._world.simulation.kernel.call_at.called == ends


def test_the_tasks_of_a_fork_are_not_unwound():
    world, host = Mock(on_end=[]), Mock(tasks={"task": None})
    world.simulation.hosts = {"db": host}

    _abandoned_at_end(world).on_end[0](False)

    assert host.tasks == {}


def test_a_warning_names_the_line_that_has_called_the_search():
    def search():
        Caller().conclude(Runner(), "", Coverage(limits=(Notice("cut-off", "cut off"),)))

    with pytest.warns(UntestedWarning) as caught:
        search()

    assert linecache.getline(caught[0].filename, caught[0].lineno).strip() == "search()"


def test_the_error_of_a_replay_has_no_frame_of_the_sweep():
    runs = Mock()
    runs.start.in_place.return_value = None, [pytest.skip.Exception()]

    with pytest.raises(pytest.skip.Exception) as caught:
        _replay(runs, (), Caller())

    assert [str(entry.path) for entry in caught.traceback.filter(caught)] == [__file__]
