"""A hunt does not pass after a limit, or after a failure that its calibration has seen."""

import pytest
from click.testing import CliRunner

from kactors.cli.protocols.raft import raft as raft_command
from kactors.search.campaign import Campaign
from kactors.search.runner import Runner
from kactors.testing.raft import Calm, Inconclusive, Knobs, Schedule, Scope, hunt, run, survives
from kactors.testing.raft.checks import adapter_check
from kactors.testing.raft.checks.adapter_check import first_checks
from kactors.testing.raft.hosted.world import HostedWorld
from kactors.testing.raft.report.hunt_report import conclude
from kactors.testing.raft.schedules.schedule import Kind, RaftFault
from kactors.testing.raft.simulation.recorder import Recorder
from kactors.testing.raft.source import RaftSource
from tests.testing.raft.hosted.variants import MISTAKES, NO_FAILOVER, load_variant

pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("ignore::kactors.testing.raft.NotChecked"),
]

_POLLS = """
async def poll():
    while True:
        await asyncio.sleep(0.03)
"""


def hunt_by_command(raft, folder, *options):
    arguments = ["--implementation", raft.name, "--members", "3", "--runs", "1", "--jobs", "1"]
    return CliRunner().invoke(
        raft_command, ["hunt", *arguments, "--replays", str(folder), *options]
    )


def test_idle_polling_does_not_use_up_the_steps(tmp_path, monkeypatch):
    polls = ("await node.start()", "await node.start()\n    node.spawn(poll())")
    raft = load_variant(tmp_path, monkeypatch, NO_FAILOVER, polls, glue=_POLLS)
    monkeypatch.setattr(HostedWorld, "steps_max", 1500)

    outcome = run(raft.fit(first_checks()[-1]), raft)

    assert outcome.steps > 2 * 1500
    assert "No member is the leader" in outcome.violation.text


@pytest.mark.reports("runs-ended-early")
def test_a_run_that_is_out_of_steps_passes_nowhere(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch)
    monkeypatch.setattr(HostedWorld, "steps_max", 60)
    monkeypatch.chdir(tmp_path)

    with pytest.raises(Inconclusive, match="steps"):
        survives(Schedule(), raft)
    with pytest.raises(Inconclusive, match="steps"):
        hunt(0, range(1), raft, Scope(members=(3,)))
    replayed = CliRunner().invoke(
        raft_command, ["replay", "0", "--implementation", raft.name, "--members", "3"]
    )
    assert replayed.exit_code == 3


@pytest.mark.parametrize("members", range(3, 8))
def test_the_last_of_the_first_checks_keeps_the_leader_down(members):
    check, recorder = first_checks((members,))[-1], Recorder()

    run(check, recorder=recorder)

    steps = recorder.happenings
    first = next(step for step in steps if step.kind == "view" and step.detail.role == "leader")
    assert check.calm is Calm.MAJORITY
    assert first.member in {step.member for step in steps if step.kind == "stop"}


def test_the_first_checks_repeat_a_failure_of_the_calibration(tmp_path, monkeypatch):
    """Only a leader that returns after its isolation shows this mistake."""
    crashes = (
        "        if term > self.term:\n",
        "        if term > self.term:\n            self.role != 'leader' or os._exit(1)\n",
    )
    raft = load_variant(tmp_path, monkeypatch, crashes, measures=True)

    repetition = raft.fit([*raft.further_checks(Knobs())][1])

    assert run(repetition, raft).violation.invariant == raft.violations[0].invariant
    with pytest.raises(Inconclusive, match="failure of the calibration"):
        hunt(0, range(0), raft, Scope(members=(3,)))


def test_reads_that_never_succeed_are_reported_with_their_exception(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, ("node.get(key)", "node.fetch(key)"))

    text = run(Schedule(warm_up_ms=0), raft).violation.text

    assert "The last exception of read() was AttributeError" in text


def test_a_swizzle_that_holds_tcp_segments_is_effective(tmp_path, monkeypatch):
    swizzle = RaftFault(Kind.SWIZZLE_CLOG, span_ms=900, pick=1)
    schedule = Schedule(faults=(swizzle,), calm=Calm.NONE, warm_up_ms=1500)

    assert run(schedule, load_variant(tmp_path, monkeypatch)).faults["swizzle-clog"].felt == 1


def test_a_report_names_the_size_if_the_members_cannot_know_it(tmp_path, monkeypatch):
    listed = (
        "for peer in peers], folder)",
        "for peer in map(address.of, (1, 2, 3, 4, 5)) if peer != address], folder)",
    )
    raft = load_variant(tmp_path, monkeypatch, listed)
    outcome = run(check := raft.fit(first_checks()[-1]), raft)

    def report(*members):
        return RaftSource(raft.name, Scope(members=members), tmp_path).explain(check, outcome).text

    assert "a fixed number" in raft.summary
    assert "--members" not in raft.summary
    assert "--members" in report().split("\n\n")[1]
    assert "may only be due to a cluster of 3" in report().split("\n\n")[1]
    assert "--members" not in report(3)
    assert not load_variant(tmp_path, monkeypatch).fixed_size


def test_a_time_limit_that_allows_few_schedules_is_a_warning(tmp_path, monkeypatch):
    source = RaftSource(load_variant(tmp_path, monkeypatch).name)

    def warns(runs, *, out_of_time):
        runner = Runner()
        runner.out_of_time = out_of_time
        monkeypatch.setattr(Campaign, "runs", runs)
        _, judgement = conclude(source, Campaign(), runner, runs, "")
        return any(f"too few schedules ({runs})" in text for text in judgement.warnings)

    assert warns(4, out_of_time=True)
    assert not warns(100, out_of_time=True)
    assert not warns(4, out_of_time=False)


def test_a_failed_check_is_reported_before_it_is_repeated(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, MISTAKES["minority commits"])
    events = []

    def counted(*arguments, **options):
        events.append("run")
        return run(*arguments, **options)

    monkeypatch.setattr(adapter_check, "run", counted)
    source = RaftSource(raft.name, Scope(members=(3,)))

    source.failed_check(Runner(), lambda outcome: events.append(bool(outcome.violation)))

    assert events == ["run", True, "run"]


def test_the_command_prints_a_failure_and_its_cause_before_the_report(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, MISTAKES["minority commits"])

    result = hunt_by_command(raft, tmp_path)

    assert result.exit_code == 1
    assert result.stderr.index("committed entry 1") < result.stderr.index("Saved in")
    assert "advanced its commit index" in result.stderr
    assert "advanced its commit index" in result.stdout.splitlines()[0]


def test_files_that_sqlite_writes_give_one_gap_without_advice_for_programs(tmp_path, monkeypatch):
    glue = """
def count_start(folder):
    import contextlib, sqlite3
    with contextlib.closing(sqlite3.connect(f"{folder}/starts.db")) as database, database:
        database.execute("create table if not exists starts(n)")
        database.execute("insert into starts values (1)")
"""
    counts = ("await node.start()", "count_start(folder)\n    await node.start()")
    raft = load_variant(tmp_path, monkeypatch, counts, glue=glue)
    schedule = Schedule(faults=(RaftFault(Kind.BOUNCE_ALL),), calm=Calm.NONE, warm_up_ms=500)

    (warning,) = run(schedule, raft).limits

    assert warning.id == "file-written-in-c"
    assert "service.py" not in warning
