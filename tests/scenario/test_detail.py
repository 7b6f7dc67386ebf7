"""The level of detail of a run: what makes it exact, and how results and replays carry it."""

import json
from functools import partial

import attrs
import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.cluster.errors import InvalidTopology
from kactors.faults import At, Bounce, Delivered, Drop, FaultPlan, For, Hold, Messages, Point, When
from kactors.faults.disk import LoseDisk, SlowDisk
from kactors.scenario import Always, Not, Ready, Storm, Topology
from kactors.scenario.campaigns.seed_runs import spread_seeds
from kactors.scenario.detail import at_needed_detail, is_exact_seed
from kactors.scenario.errors import UnknownToken
from kactors.scenario.loader import load
from kactors.scenario.oracle import Oracle
from kactors.scenario.runner.run import Options, run
from kactors.scenario.script.etcd_steps import CompactHistory, Defragment
from kactors.scenario.token import Token, token_for
from tests.scenario.tiny import LINES, tiny

FAST = Topology.of(3, 1, detail="fast", dns_replicas=0)
WHEN = {"start": At(1), "end": For(1)}


class ReadsRaft(Ready):
    """A condition that declares its need."""

    needs_exact = True


class RaftOracle(Oracle):
    """An oracle that declares its need."""

    name = "raft logs"
    needs_exact = True


def with_fault(fault):
    return {"faults": FaultPlan((fault,))}


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        (with_fault(SlowDisk("m2", 10, **WHEN)), "SlowDisk on a master"),
        (with_fault(LoseDisk("@leader", **WHEN)), "LoseDisk on a master"),
        (with_fault(Drop(Messages("*peer"), **WHEN)), "matches Raft's messages"),
        (with_fault(Hold(Messages(source="m1", target="m*"), **WHEN)), "matches Raft's messages"),
        (with_fault(Bounce("n1", start=When(Delivered()), end=For(1))), "matches Raft's messages"),
        ({"script": (Defragment(at_s=1),)}, "the step Defragment"),
        ({"goals": (Always("deep", Not(ReadsRaft("web"))),)}, "the goal 'deep'"),
        ({"topology": attrs.evolve(FAST, etcd_clients=True)}, "etcd_clients"),
        ({"topology": attrs.evolve(FAST, knobs={"etcd.segment_bytes": 9999})}, "segment_bytes"),
        (with_fault(Bounce("m1", start=When(Point("sync", "m*")), end=For(1))), "etcd's disk"),
        (with_fault(Bounce("m1", start=When(Point("send", "m1")), end=For(1))), "Raft's messages"),
        (with_fault(Bounce("m1", start=When(Point("send", "m1", "n1")), end=For(1))), ""),
        (with_fault(Bounce("n1", start=When(Point("sync", "n1")), end=For(1))), ""),
        (with_fault(SlowDisk("n1", 10, **WHEN)), ""),
        (with_fault(Hold(Messages("etcd.watch_response"), **WHEN)), ""),
        (with_fault(Drop(Messages(source="n1"), **WHEN)), ""),
        ({"script": (CompactHistory(at_s=1),)}, ""),
        ({"topology": attrs.evolve(FAST, knobs={"etcd.election_ticks": 20})}, ""),
    ],
)
def test_only_what_fast_cannot_express_makes_a_run_exact(fields, reason):
    drawn = tiny(**{"topology": FAST, **fields}).drawn(0)
    assert drawn.topology.detail == ("exact" if reason else "fast")
    assert reason in drawn.exact_because
    assert bool(reason) == bool(drawn.exact_because)


def test_an_oracle_can_ask_for_exact():
    drawn = at_needed_detail(tiny(topology=FAST), [partial(RaftOracle)])
    assert drawn.exact_because == "fast cannot express the oracle 'raft logs'"


@pytest.mark.slow
def test_the_knobs_that_a_storm_draws_do_not_make_it_exact():
    drawn = [tiny(topology=FAST, faults=Storm(), chaos_s=60).drawn(seed) for seed in range(40)]
    assert {scenario.topology.detail for scenario in drawn} == {"exact", "fast"}
    assert not [scenario for scenario in drawn if "knob" in scenario.exact_because]


def test_every_twenty_seeds_of_a_hunt_have_an_exact_one():
    blocks = [range(first, first + 20) for first in range(0, 2000, 20)]
    assert {sum(map(is_exact_seed, seeds)) for seeds in (*blocks, spread_seeds(20))} == {1}


def test_an_unknown_level_is_refused():
    with pytest.raises(InvalidTopology, match="give exact or fast"):
        Topology(detail="quick")
    with pytest.raises(UnknownToken, match="level of detail 'quick'"):
        Token.parse("kactors-1:b:tiny:7:abc.quick")


@pytest.mark.parametrize("detail", ["exact", "fast"])
@pytest.mark.parametrize("lean", [False, True])
def test_a_token_restores_the_level_of_its_run_whatever_the_file_says(detail, lean):
    scenario = tiny(topology=attrs.evolve(FAST, detail=detail, lean=lean))
    token = Token.parse(str(token_for(scenario, 7)))
    assert token.applied_to(tiny(topology=FAST)) == scenario
    assert ("." in str(token).rpartition(":")[2]) == (detail == "fast" or lean)


@pytest.mark.slow
def test_a_trace_and_separate_copies_do_not_change_a_run_at_fast():
    scenario = tiny(topology=Topology.of(1, 1, detail="fast", dns_replicas=0))
    assert run(scenario, 1, Options(trace=True, paranoid=True))[0].digest == scenario.run(1).digest


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here")
def test_results_and_replay_files_name_the_level_of_each_run_of_a_hunt(tmp_path):
    file, result, junit = tmp_path / "tiny.py", tmp_path / "hunt.json", tmp_path / "hunt.xml"
    file.write_text(LINES.replace('Ready("web"), after=5', 'Ready("web", replicas=3), within=1'))
    words = ["hunt", file, "--detail=fast", "--seeds=14:17", "--jobs=1", f"--json={result}"]
    words += [f"--junit={junit}", f"--replays={tmp_path}", f"--report={tmp_path}/hunt.html"]
    output = CliRunner().invoke(main, list(map(str, words))).output
    hunt = json.loads(result.read_text())
    assert hunt["details"] == {"exact": 1, "fast": 2}
    assert hunt["exact_because"] == {"a hunt runs one seed in 20 at exact": 1}
    assert "runs by detail: 1 exact; 2 fast" in output
    assert "1 exact; 2 fast" in (tmp_path / "hunt.html").read_text()
    assert junit.read_text().count("<system-out>detail: fast") == 2
    (failure,) = hunt["failures"]
    assert (failure["detail"], Token.parse(failure["replay"]).detail) == ("fast", "fast")
    assert load(tmp_path / failure["file"]).scenario.topology.detail == "fast"
    replayed = CliRunner().invoke(main, ["replay", failure["replay"], f"--scenarios={file}"])
    assert "detail: fast" in replayed.output
    assert "warning: the scenario" not in replayed.output
