"""Replays: tokens and files that make the same run again; verification; shrinking; campaigns."""

import copy
import re
from pathlib import Path
from typing import Any

import attrs
import pytest

from kactors.evidence.digest import Checkpoint, DigestEvent
from kactors.evidence.notice import Notice
from kactors.faults.injector import Counts
from kactors.scenario import (
    Always,
    At,
    Bounce,
    ClockJump,
    CustomProgram,
    FaultPlan,
    For,
    NodePool,
    Pause,
    Running,
    Scale,
    Scenario,
    Topology,
)
from kactors.scenario.build import build_id
from kactors.scenario.campaigns import seed_runs, verify
from kactors.scenario.campaigns.branches import Branches
from kactors.scenario.campaigns.seed_runs import run_file
from kactors.scenario.campaigns.shrink import shrink
from kactors.scenario.campaigns.shrink_file import shrink_file
from kactors.scenario.campaigns.verify import Fingerprint, RunConditions
from kactors.scenario.errors import BrokenFile, UnknownToken
from kactors.scenario.loader import load
from kactors.scenario.replay import MARK, replay_source
from kactors.scenario.runner.run import run
from kactors.scenario.runner.run_environment import SHARED
from kactors.scenario.token import Token, token_for
from kactors.search.campaign import Campaign
from kactors.search.run_summary import Run
from tests.scenario.tiny import LINES, QUICK_LINES, quick, tiny
from tests.seeds import usually

BOUNCE = """FaultPlan((
        Bounce("n1", start=At(2), end=For(3)),
    ))"""
STORM = 'Storm(("pause", "clock-jump"))'
STORMY = QUICK_LINES.replace(BOUNCE, STORM).replace("import At,", "import Storm, At,")


@pytest.fixture
def stormy(tmp_path: Path) -> Path:
    """Return a file whose plan is drawn."""
    assert "Storm((" in STORMY
    path = tmp_path / "stormy.py"
    path.write_text(STORMY)
    return path


@pytest.mark.slow
def test_a_replay_file_is_the_same_run(stormy: Path, tmp_path: Path) -> None:
    loaded = load(stormy)
    outcome, _ = run(loaded.scenario, 3)
    text = replay_source(loaded, outcome.scenario, 3, why="nothing\nat all")
    path = tmp_path / "replay.py"
    path.write_text(text)
    again = load(path)

    assert text.startswith('"""A node goes and comes."""')
    assert "# nothing\n# at all\n" in text
    assert (again.seed, again.build) == (3, build_id())
    assert again.scenario == outcome.scenario
    assert run(again.scenario, 3)[0].digest == outcome.digest
    twice = replay_source(again, outcome.scenario, 4)
    assert twice.count(MARK) == 1
    path.write_text(twice)
    assert load(path).seed == 4
    assert load(path).scenario == outcome.scenario


@pytest.mark.slow
def test_a_replay_file_has_what_is_not_usual_of_a_topology(tmp_path: Path) -> None:
    (tmp_path / "tiny.py").write_text(LINES)
    loaded = load(tmp_path / "tiny.py")
    pools = (NodePool(count=2, labels={"disk": "ssd"}), NodePool(name="big"))
    small = attrs.evolve(loaded.scenario, topology=Topology(masters=1, pools=pools))

    text = replay_source(loaded, small, 1)
    (tmp_path / "replay.py").write_text(text)

    pools_shown = "(NodePool(count=2, labels=(('disk', 'ssd'),)), NodePool(name='big'))"
    assert f"topology=Topology(masters=1, pools={pools_shown}),\n" in text
    assert load(tmp_path / "replay.py").scenario.topology == small.topology


@pytest.mark.slow
@pytest.mark.parametrize(
    "kept",
    [["print"], ["print", "print-2"], ["print-2", "operator"], ["sleep", "getcwd"], ["sleep"]],
)
def test_replay_files_keep_the_arguments_of_programs(tmp_path: Path, kept: list[str]) -> None:
    """One file adds a replica and an operator, and the next ones keep some of the programs."""
    programs = "'sleep 1', functools.partial(print, pathlib.Path('a')), os.getcwd"
    source = LINES.replace("    chaos_s", f"    programs=({programs}),\n    chaos_s")
    (tmp_path / "tiny.py").write_text("import functools, os, pathlib\n" + source)
    loaded = load(tmp_path / "tiny.py")
    replica = attrs.evolve(loaded.scenario.programs[1], name="print-2", restart_after=None)
    more = (*loaded.scenario.programs, replica, CustomProgram("sleep 2", name="operator"))
    fewer = tuple(one for one in more if one.name in kept)

    for number, wanted in enumerate((more, fewer, fewer)):
        changed = attrs.evolve(loaded.scenario, programs=copy.deepcopy(wanted))
        text = replay_source(loaded, changed, 1, f"failure {number}")
        (tmp_path / f"replay_{number}.py").write_text(text)
        loaded = load(tmp_path / f"replay_{number}.py")

        assert repr(loaded.scenario.programs) == repr(wanted)
        assert re.findall(r"# failure (\d)", text) == [str(number)]


def test_a_scenario_with_a_lambda_is_not_shrunk_but_gets_a_remedy(tmp_path: Path) -> None:
    source = LINES.replace("    chaos_s", "    programs=(lambda: None,),\n    chaos_s")
    (tmp_path / "tiny.py").write_text(source)

    with pytest.raises(BrokenFile, match=r"<lambda>.*at the top level of a file"):
        shrink_file(str(tmp_path / "tiny.py"))


def test_a_token_names_a_run() -> None:
    """Another seed or plan is another token; it can be read again."""
    token = token_for(tiny(), 7)
    assert Token.parse(str(token)) == token
    assert str(token).startswith(f"kactors-1:{build_id()}:tiny:7:")
    assert token_for(tiny(faults=FaultPlan()), 7).plan != token.plan
    for text in ("", "kactors-1:a:b:c", "kactors-2:a:b:1:d", "kactors-1:a:b:x:d"):
        with pytest.raises(UnknownToken, match="give"):
            Token.parse(text)


@pytest.mark.slow
def test_a_failing_run_is_shrunk_to_what_it_needs() -> None:
    """One fault of three, no step, no knob, a shorter run; it fails in the same way."""
    faults = (
        ClockJump("n1", 5, start=At(1)),
        Pause("m1", start=At(1), end=For(1)),
        Bounce("n2", start=At(3), end=For(4)),
    )
    scenario = tiny(
        topology=Topology.of(
            1, 3, dns_replicas=0, detail="fast", knobs={"kubelet.sync_seconds": 30.0}
        ),
        faults=FaultPlan(faults),
        workload=tiny().workload,
        script=(Scale("web", replicas=2, at_s=1),),
        goals=(Always("all pods run", Running("web", 2)),),
        chaos_s=16,
    )
    with Branches() as branches:  # most of the smaller runs then share their start

        def attempt(candidate: Scenario, seed: int) -> Any:
            return branches.run(candidate, seed, lambda outcome: outcome)

        seed = next(s for s in range(0, 20 * SHARED, SHARED) if attempt(scenario, s).violations)
        found = shrink(scenario, seed, runs_max=60, attempt=attempt)

    assert found is not None
    small = found.scenario
    assert found.outcome.signature == "goal: all pods run"
    assert [fault.kind for fault in small.plan] == ["Bounce"]
    assert small.plan.faults[0].end == For(1.0)
    assert small.script == ()
    assert small.topology.knobs == ()
    assert small.topology.nodes == 2
    assert small.chaos_s < 8
    assert found.runs <= 60
    assert run(small, seed)[0].signature == "goal: all pods run"


@pytest.mark.slow
def test_what_holds_cannot_be_shrunk() -> None:
    assert shrink(quick(), 1) is None


@pytest.mark.slow
def test_shrinking_stops_when_it_may_run_no_more() -> None:
    """The result so far is a run that failed."""
    scenario = quick(goals=(Always("all pods run", Running("web", 2)),))
    found = shrink(scenario, 1, runs_max=2)
    assert found is not None
    assert found.runs == 2
    assert found.outcome.violations


@pytest.mark.slow
def test_interpreters_with_other_hashes_make_the_same_run(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # With the paranoid interpreter and this one, that still makes three hash seeds.
    monkeypatch.setattr(verify, "_WAYS", usually(verify._WAYS[1:], nightly=verify._WAYS))
    path = tmp_path / "tiny.py"
    path.write_text(LINES)
    found = verify.verify(path, 2, paranoid=True)
    assert found.same
    assert found.digest == run(load(path).scenario, 2)[0].digest


def test_a_difference_that_does_not_come_again_is_told_as_such(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    made: list[str] = []

    def fingerprints(
        path: Path,
        seed: int,
        ways: tuple[RunConditions, ...],
        keep: tuple[int, int] | None = None,
        program: str = "",
        images: tuple[str, ...] = (),
        detail: object = None,
    ) -> list[Fingerprint]:
        made.append(str(keep))
        event = DigestEvent(1, 1, ("a", "b"), ("c", "d"), b"")
        return [
            Fingerprint(2, f"{way.hash_seed}", (Checkpoint(1, "x"),), "held", (event,))
            for way in ways
        ]

    monkeypatch.setattr(verify, "fingerprints", fingerprints)
    found = verify.verify(tmp_path / "x.py", 0)
    assert made == ["None", "(1, 2)"]
    assert "is not deterministic" in str(found.difference)


@pytest.mark.slow
def test_a_file_that_breaks_in_another_interpreter_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(verify, "_WAYS", (RunConditions(hash_seed=0),))
    path = tmp_path / "tiny.py"
    path.write_text(QUICK_LINES.replace('deployment("web", 2)', 'deployment("web", -1)'))
    with pytest.raises(BrokenFile, match="is refused") as broken:
        verify.verify(path, 0)
    assert (
        broken.value.line == LINES.splitlines().index('    workload=(deployment("web", 2),),') + 1
    )


def made(seed: int, signature: str = "", scenario: str = "a", **probes: int) -> Run:
    """Return a run of a campaign."""
    return Run(
        scenario=scenario,
        seed=seed,
        signature=signature,
        text=signature,
        replay=f"token {seed}",
        source="",
        digest="",
        virtual_s=10.0,
        wall_s=1.0,
        faults={"Crash": Counts(2, 1, 1)},
        probes=probes,
    )


def test_a_campaign_tells_failures_apart_by_their_signatures() -> None:
    """The first of each is kept, the others are counted."""
    campaign = Campaign()
    new = [
        campaign.add(run)
        for run in (
            made(0, p=0, q=2),
            made(1, "goal: x", p=0),
            made(2, "goal: x"),
            made(3, "goal: y", p=0),
            made(3, "goal: x", "b"),
        )
    ]
    assert [failure is not None for failure in new] == [False, True, False, True, True]
    found = campaign.as_json(wall_s=2.0)
    assert (found["runs"], found["held"], found["violated"]) == (5, 1, 4)
    assert [
        (failure["scenario"], failure["seed"], failure["runs"]) for failure in found["failures"]
    ] == [
        ("a", 1, 2),
        ("a", 3, 1),
        ("b", 3, 1),
    ]
    assert found["faults"] == {"Crash": {"armed": 10, "fired": 5, "felt": 5}}
    assert found["probes_never_hit"] == ["p"]
    assert found["probes"] == {"p": 0, "q": 2}
    assert (found["virtual_s"], found["wall_s"], found["ratio"]) == (50.0, 2.0, 25.0)
    assert found["scenarios"] == {
        "a": {"runs": 4, "held": 1, "virtual_s": 40.0, "wall_s": 4.0},
        "b": {"runs": 1, "held": 0, "virtual_s": 10.0, "wall_s": 1.0},
    }


@pytest.mark.slow
def test_a_run_of_a_campaign_is_a_value(stormy: Path) -> None:
    """A run that held needs no replay file; one that failed has one."""
    (held,) = run_file(str(stormy), (0,))
    assert isinstance(held, Run)
    assert (held.signature, held.source) == ("", "")
    step = 'script=(Scale("x", replicas=1, at_s=1, patience_s=2),)'
    text = STORMY.replace("chaos_s=8", f"chaos_s=8, {step}")
    stormy.write_text(text.replace("import Storm,", "import Scale, Storm,"))
    (failed,) = run_file(str(stormy), (0,))
    assert isinstance(failed, Run)
    assert failed.signature == "liveness: step Scale"
    assert MARK in failed.source


@pytest.mark.slow
def test_a_run_of_a_campaign_has_the_warnings_of_its_file(
    stormy: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    warning = Notice("unrepeatable-chart", "the chart renders differently each time")
    loaded = load(stormy)
    loaded = attrs.evolve(loaded, scenario=attrs.evolve(loaded.scenario, notices=(warning,)))
    monkeypatch.setattr(seed_runs, "load", lambda *_: loaded)

    (held,) = run_file(str(stormy), (0,))

    assert isinstance(held, Run)
    assert warning in held.coverage.warnings


def test_a_replay_file_finds_the_files_beside_its_scenario(tmp_path: Path) -> None:
    (tmp_path / "name.txt").write_text("beside")
    name = 'pathlib.Path(__file__).with_name("name.txt").read_text()'
    path = tmp_path / "tiny.py"
    path.write_text("import pathlib\n" + LINES.replace('"tiny"', name))

    for folder in ("replays", "again"):
        loaded = load(path)
        path = tmp_path / folder / "replay.py"
        path.parent.mkdir()
        path.write_text(replay_source(loaded, loaded.scenario, 1))

        assert load(path).scenario.name == "beside"
        assert path.read_text().count("__file__ = ") == 1


OWN_GOALS = """
import attrs, math
from kactors.scenario import Always, Predicate

@attrs.frozen
class Check(Predicate):
    function: object
    def missing(self, view):
        return ""

def check():
    pass

SCENARIO = attrs.evolve(SCENARIO, goals=(
    Always("plain", Check(1)), Always("function", Check(check)), Always("inf", Check(math.inf)),
))
"""


def test_replay_files_keep_goals_whose_repr_is_no_source_code(tmp_path: Path) -> None:
    (tmp_path / "own.py").write_text(LINES + OWN_GOALS)
    loaded = load(tmp_path / "own.py")
    assert token_for(load(tmp_path / "own.py").scenario, 1) == token_for(loaded.scenario, 1)

    for number, names in enumerate((["inf", "plain", "function"], ["function"], ["function"])):
        by_name = {goal.name: goal for goal in loaded.scenario.goals}
        changed = attrs.evolve(loaded.scenario, goals=[by_name[name] for name in names])
        text = replay_source(loaded, changed, 1)
        (tmp_path / f"replay_{number}.py").write_text(text)
        loaded = load(tmp_path / f"replay_{number}.py")

        assert [goal.name for goal in loaded.scenario.goals] == names
        assert "Always('plain', Check(function=1))" in text


def test_a_replay_file_keeps_a_class_that_has_the_name_of_one_of_ours(tmp_path: Path) -> None:
    (tmp_path / "own.py").write_text(LINES + OWN_GOALS.replace("Check", "Running"))
    loaded = load(tmp_path / "own.py")
    changed = attrs.evolve(loaded.scenario, goals=loaded.scenario.goals[:1])

    again = load(tmp_path / "replay.py", text=replay_source(loaded, changed, 1))

    assert repr(again.scenario.goals) == repr(changed.goals)


def test_a_failure_with_control_characters_is_a_valid_comment(stormy: Path) -> None:
    loaded = load(stormy)

    assert load(stormy, text=replay_source(loaded, loaded.scenario, 1, "a\0b")).seed == 1


@pytest.mark.slow
def test_a_scenario_that_prints_can_be_verified_beside_a_module_with_a_standard_name(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "random.py").write_text("")
    monkeypatch.chdir(tmp_path)
    path = tmp_path / "tiny.py"
    path.write_text(QUICK_LINES + 'print("hello")\n')

    (fingerprint,) = verify.fingerprints(path, 0, [RunConditions(hash_seed=0)])

    assert fingerprint.verdict == "held"
