"""Installed libraries are imported once for each member, and no life can tell."""

import gc
import pickle
import sys

import pytest

from kactors.testing.raft import Calm, Kind, Knobs, RaftFault, Schedule, run
from kactors.testing.raft.hosted.implementation import HostedRaft
from kactors.testing.raft.hosted.world import HostedWorld
from kactors.testing.raft.source import RaftSource
from tests.testing.raft.hosted.variants import load_variant
from tests.work import lines_executed

pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("ignore::kactors.testing.raft.NotChecked"),
]

RESTARTS = Schedule(
    Knobs(members=3),
    (RaftFault(Kind.BOUNCE_ALL), RaftFault(Kind.BOUNCE, after_ms=1500)),
    calm=Calm.NONE,
    warm_up_ms=1500,
)
LIBRARY = """
import itertools, logging, os, sys
sys.imports.append(__name__)
USERS, NUMBERS, MODE = [], itertools.count(), os.environ.get("MODE")
logging.getLogger("library").addHandler(logging.NullHandler())

class Client:
    def __del__(self):
        USERS.append("finalized")
"""
USER = """
import logging, typing, library
assert not library.USERS and len(logging.getLogger("library").handlers) == 1
logging.getLogger("library").addHandler(logging.NullHandler())
library.USERS.append(client := library.Client())

class Own(library.Client, logging.Filter):
    def filter(self, record):
        return True

assert library.Client.__subclasses__() == [Own] and not logging.getLogger("own").filters
logging.getLogger("own").addFilter(Own())
typing.Optional[Own]
"""


@pytest.fixture
def imports(tmp_path, monkeypatch):
    """Install two libraries, and return the list to which each import adds its name."""
    (packages := tmp_path / "site-packages").mkdir()
    (packages / "library.py").write_text(LIBRARY)
    (packages / "late_library.py").write_text(LIBRARY.partition("USERS")[0])
    monkeypatch.syspath_prepend(packages)
    monkeypatch.setattr(sys, "imports", [], raising=False)
    return sys.imports


def test_no_run_imports_a_library_or_meets_what_another_life_has_left(
    tmp_path, monkeypatch, imports
):
    by_leaders = "    def add(self, command):\n"
    late = by_leaders, f"{by_leaders}        import late_library\n"
    raft = load_variant(tmp_path, monkeypatch, late, glue=USER)
    first = run(RESTARTS, raft)
    imports.clear()

    second = run(RESTARTS, raft)

    assert (first.violation, first.limits, imports) == (None, (), [])
    assert first.acknowledged > 0
    assert first.digest == second.digest == run(RESTARTS, HostedRaft(raft.name)).digest


def test_a_worker_gets_the_calibration_and_makes_the_same_runs(tmp_path, monkeypatch, imports):
    raft = load_variant(tmp_path, monkeypatch, glue=USER)
    make, arguments = pickle.loads(pickle.dumps(RaftSource(raft.name).job()))
    imports.clear()

    outcome = make(*arguments).run(RESTARTS)

    assert len(imports) == 3
    assert outcome.digest == run(RESTARTS, raft).digest
    assert repr(arguments[0]) == repr(raft.name)  # so a journal still finds its runs


@pytest.mark.parametrize(
    "glue",
    [
        "import library\nassert next(library.NUMBERS) == 0",
        "os.environ['MODE'] = 'own'\nimport library\nassert library.MODE == 'own'",
    ],
    ids=["a counter", "a variable that the member sets"],
)
def test_a_library_that_cannot_be_reused_is_imported_again(tmp_path, monkeypatch, imports, glue):
    raft = load_variant(tmp_path, monkeypatch, glue=glue)
    imports.clear()

    assert run(RESTARTS, raft).violation is None
    assert len(imports) == 3 + 4


def test_a_variable_that_no_library_reads_does_not_matter(tmp_path, monkeypatch, imports):
    raft = load_variant(tmp_path, monkeypatch, glue=f"os.environ['PEERS'] = '1'{USER}")
    imports.clear()

    assert (run(RESTARTS, raft).violation, imports) == (None, [])


def test_no_world_outlives_its_run(tmp_path, monkeypatch, imports):
    raft = load_variant(tmp_path, monkeypatch, glue=USER)
    run(RESTARTS, raft)

    gc.collect()

    worlds = [one for one in gc.get_objects() if issubclass(type(one), HostedWorld)]
    assert not [world for world in worlds if world.implementation is raft]


@pytest.mark.nightly
def test_fastapi_and_httpx_add_less_than_half_to_the_work_of_a_run(tmp_path, monkeypatch):
    def work(glue):
        raft = load_variant(tmp_path, monkeypatch, glue=glue)
        assert run(RESTARTS, raft).violation is None
        return lines_executed(lambda: run(RESTARTS, raft))

    assert work("import fastapi, httpx\nclient = httpx.AsyncClient()") < 1.5 * work("")
