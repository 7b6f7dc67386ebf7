"""The exit statuses of the findings, gaps and warnings of Rafts with their own I/O."""

import json

import attrs
import pytest

from kactors.search.campaign import Campaign
from kactors.search.run_summary import run_of
from kactors.search.runner import Runner
from kactors.testing.raft import Calm, Kind, PropertyBroken, RaftFault, Schedule, run, survives
from kactors.testing.raft.report.hunt_report import conclude
from kactors.testing.raft.source import RaftSource
from kactors.testing.raft.subject import RaftSubject
from tests.testing.raft.hosted.test_verdicts import hunt_by_command
from tests.testing.raft.hosted.variants import STYLES, load_variant
from tests.testing.raft.test_explanations import kactors
from tests.testing.raft.test_statuses import verdict_of

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("jobs_here")]

FAILOVER = Schedule(
    faults=(RaftFault(Kind.ISOLATE, span_ms=2500),),
    calm=Calm.NONE,
    warm_up_ms=1500,
    wind_down_ms=3000,
)
BESIDE = (
    "await node.start()",
    "await node.start()\n    node.kept = asyncio.create_task(beside(node))",
)
SNAPSHOT = ("self.server =", "self.snapshot = self.server =")
UNCONFIRMED = """
read = None
async def submit(node, key, value):
    await node.put(key, value)
"""
COMPACTS_AT_ONCE = """
def dropped(node):
    return node.commit_index if node.term > 1 else 0

STATE = {"log": lambda node: node.log[dropped(node) :], "first_index": dropped}
"""
OWN_PACKAGE = "import sys\nsys.path.insert(0, os.path.dirname(__file__) + '/own')\nimport msgpack"
DEADLOCK = """
import threading, time
async def beside(node):
    def lock(first, second):
        with first:
            time.sleep(0.1)
            with second:
                pass
    locks = threading.Lock(), threading.Lock()
    for order in (locks, locks[{order}]):
        threading.Thread(target=lock, args=order).start()
"""


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def row(glue, status, id_start, marks):
    return pytest.param(glue, status, id_start, marks=marks, id=f"{id_start}-{status}")


@pytest.mark.parametrize(
    ("glue", "status", "id_start"),
    [
        row(
            "STATE = {'vote': None}",
            0,
            "state-not-observed:vote",
            pytest.mark.reports("state-not-observed/chosen"),
        ),
        row(
            "STATE = {'role': lambda node: node.role == 'leader'}",
            3,
            "state-not-observed:candidate",
            pytest.mark.reports("state-not-observed"),
        ),
        row(
            "STATE = {'vote': lambda node: 1 // (node.term != 2)}",
            3,
            "state-unreadable",
            pytest.mark.reports("state-unreadable"),
        ),
        row(
            "STATE = {'log': lambda n: n.log[n.commit_index // 6 * 4 :]}",
            3,
            "log-compacted",
            pytest.mark.reports("log-compacted"),
        ),
        row(COMPACTS_AT_ONCE, 0, "log-compacted", pytest.mark.reports("log-compacted/unseen")),
        row(
            UNCONFIRMED,
            0,
            "answers-not-checked:write",
            pytest.mark.reports("answers-not-checked/unconfirmed"),
        ),
        row(
            "async def submit(node, key, value): pass",
            3,
            "nothing-replicated",
            pytest.mark.reports("nothing-replicated"),
        ),
        row(
            "try: os.fork()\nexcept OSError: pass",
            0,
            "call-refused",
            pytest.mark.reports("call-refused"),
        ),
        row(OWN_PACKAGE, 0, "packages-shared", pytest.mark.reports("packages-shared")),
    ],
)
def test_what_is_not_checked_has_the_status_of_its_kind(
    tmp_path, monkeypatch, glue, status, id_start
):
    (tmp_path / "own").mkdir()
    (tmp_path / "own" / "msgpack.py").touch()
    raft = load_variant(tmp_path, monkeypatch, SNAPSHOT, glue=glue)

    found, ids = verdict_of(FAILOVER, raft)

    assert found == status
    assert any(one.startswith(id_start) for one in ids), ids


def test_a_state_that_is_unreadable_for_a_moment_after_a_pause_is_no_gap(tmp_path, monkeypatch):
    glue = """
import time
def vote(node):
    before, node.looked = getattr(node, "looked", time.monotonic()), time.monotonic()
    assert not 2.9 < node.looked - before < 3.2
    return node.voted_for
STATE = {"vote": vote}
"""
    raft = load_variant(tmp_path, monkeypatch, glue=glue)
    paused = attrs.evolve(
        FAILOVER, faults=(RaftFault(Kind.PAUSE, span_ms=3000),), wind_down_ms=3500
    )

    assert verdict_of(paused, raft) == (0, [])


@pytest.mark.reports("leftover-files")
def test_files_of_an_earlier_run_are_a_gap(tmp_path, monkeypatch):
    (tmp_path / "state.json").write_text("[7, null, []]")
    raft = load_variant(tmp_path, monkeypatch, ("Path(folder, ", "Path("))

    assert verdict_of(Schedule(calm=Calm.NONE), raft) == (3, ["leftover-files"])


@pytest.mark.reports("restarts-not-tested", "restarts-not-tested/chosen")
def test_a_raft_without_files_passes_only_the_faults_that_are_named(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, glue="Node.save = lambda self: None")
    words = ("raft", "replay", "1", "--check", "--implementation", raft.name, "--members", "3")

    spared, named = kactors(*words), kactors(*words, "--fault", "partition")

    assert (spared.exit_code, spared.stderr.count("gap: ")) == (3, 1)
    assert (named.exit_code, named.stderr.count("[restarts-not-tested]")) == (0, 1)


def test_repeated_packets_are_refused_for_a_raft_over_tcp(tmp_path, monkeypatch):
    result = hunt_by_command(load_variant(tmp_path, monkeypatch), tmp_path, "--fault", "duplicate")

    assert (result.exit_code, "TCP hides repeated packets" in result.stderr) == (2, True)


@pytest.mark.reports("too-few-schedules")
def test_few_schedules_within_the_time_limit_still_pass(tmp_path, monkeypatch):
    raft, campaign, runner = load_variant(tmp_path, monkeypatch), Campaign(), Runner()
    campaign.add(run_of(RaftSubject(raft), -1, run(FAILOVER, raft)))
    runner.out_of_time = True

    _, judgement = conclude(RaftSource(raft.name), campaign, runner, 1, "")

    assert judgement.exit_status == 0


@pytest.mark.reports("member-exception")
def test_an_exception_that_ends_a_task_fails_its_run_until_it_is_accepted(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, BESIDE, glue="async def beside(node):\n    {}[1]")

    result = hunt_by_command(raft, tmp_path, "--no-shrink", "--json", "-")

    body = json.loads(result.stdout)
    finding = body["notices"][0]
    assert (result.exit_code, finding["kind"]) == (1, "finding")
    assert finding["id"].startswith("member-exception:KeyError:beside:")
    assert "{}[1]" in body["explanation"]
    assert kactors("replay", body["file"]).exit_code == 1
    assert (
        survives(FAILOVER, raft, accepted=[finding["id"]]).accepted_findings[0].id == finding["id"]
    )


@pytest.mark.parametrize(
    "body",
    [
        "raise ConnectionResetError",
        "task = asyncio.create_task(fail()); await asyncio.sleep(0.3); task.exception()",
        "asyncio.get_running_loop().set_exception_handler(lambda *_: None); await fail()",
    ],
)
def test_a_task_may_end_with_an_error_of_the_network_or_one_that_is_handled(
    tmp_path, monkeypatch, body
):
    glue = f"async def fail():\n    raise KeyError\nasync def beside(node):\n    {body}"

    assert verdict_of(FAILOVER, load_variant(tmp_path, monkeypatch, BESIDE, glue=glue)) == (0, [])


@pytest.mark.reports("member-exception/answered")
def test_a_method_may_answer_rpc_with_an_exception_that_is_no_mistake(tmp_path, monkeypatch):
    refuses = "if method == 'vote' and term == 1: raise RuntimeError\n        node.see(term)"
    glue = STYLES["rpc"][0].replace("node.see(term)", refuses)
    glue = glue.replace("except TimeoutError", "except (TimeoutError, RuntimeError)")

    status, (warning,) = verdict_of(FAILOVER, load_variant(tmp_path, monkeypatch, glue=glue))

    assert (status, warning.startswith("member-exception:RuntimeError:")) == (0, True)


def test_threads_that_wait_for_each_other_fail_their_run(tmp_path, monkeypatch):
    ordered = load_variant(tmp_path, monkeypatch, BESIDE, glue=DEADLOCK.format(order=":"))
    crossed = load_variant(tmp_path, monkeypatch, BESIDE, glue=DEADLOCK.format(order="::-1"))

    assert verdict_of(FAILOVER, ordered) == (0, [])
    with pytest.raises(PropertyBroken, match="--accept deadlock:member"):
        survives(FAILOVER, crossed, pages=tmp_path)
