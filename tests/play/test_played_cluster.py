"""A played cluster: a repeatable run, a scenario to be, and no trap for clients of other futures.

One cluster serves all statements: coming up takes longest.
"""

from collections.abc import Iterator
from pathlib import Path

import attrs
import orjson
import pytest

from kactors.faults import At, Crash, FaultPlan, For, Isolate, Restart
from kactors.play.errors import CannotPlay
from kactors.play.history import ChangeHistory
from kactors.play.opening import plain_cluster
from kactors.play.played_cluster import PlayedCluster
from kactors.play.questions import Questions
from kactors.play.saving import saved, scenario_of
from kactors.scenario import Scale, deployment
from kactors.scenario.loader import load
from kactors.scenario.oracle import Oracle, Scene
from kactors.scenario.oracles.end_state import EndRecorder
from kactors.scenario.report import draw
from kactors.scenario.runner.end_differences import differences
from kactors.scenario.runner.run import Options, run
from tests.play.players import Player
from tests.scenario.tiny import tiny

pytestmark = [pytest.mark.slow, pytest.mark.own_copy]

PODS = "/api/v1/namespaces/default/pods"


@pytest.fixture(scope="module")
def player() -> Iterator[Player]:
    """Yield a cluster that was scaled and partitioned."""
    player = Player()
    with player.played:
        player.played.come_up()
        player.run(2)
        assert player.scale(1, 3) == 200
        player.run(1.5)
        player.input("fault", text="Partition((('m1',), ('m2', 'm3')), start=At(0), end=For(8))")
        player.run(12.25)
        yield player


def test_the_report_has_a_table_of_the_workloads(player: Player) -> None:
    assert '<th scope="row">Deployment web</th><td class="number">3 of 3' in draw(
        player.played.outcome()
    )


def test_a_fault_can_name_a_zone(player: Player) -> None:
    player.input("fault", text='Crash("zone-a")')
    player.run(1)
    assert [span.hosts for span in player.played.faults()[-2:]] == [("m1",), ("n1",)]


def test_seed_and_record_are_the_whole_run(player: Player) -> None:
    again = PlayedCluster(player.played.scenario, 0)
    with again:
        again.come_up()
        again.replay(player.record, player.played.now_ns)

        assert again.digest == player.played.digest


def test_what_was_done_is_a_scenario_with_the_same_end(player: Player, tmp_path: Path) -> None:
    played = player.played
    path = tmp_path / "outage.py"
    path.write_text(saved(played, "outage"), encoding="utf-8")
    loaded = load(path)

    assert loaded.scenario == scenario_of(played, "outage")[0]
    assert "Scale('web', " in path.read_text()
    ends: list[EndRecorder] = []

    def recorder(scene: Scene) -> Oracle:
        ends.append(EndRecorder(scene))
        return ends[-1]

    outcome, _ = run(loaded.scenario, loaded.seed or 0, Options(oracles=(recorder,)))
    player.end.finish(converged=True)
    assert outcome.verdict == "held"
    assert [fault.kind for fault in outcome.timeline.faults] == ["Partition"]
    assert player.end.state is not None
    assert ends[0].state is not None
    assert list(differences(ends[0].state, player.end.state)) == []


def test_events_have_faults_and_new_leaders(player: Player) -> None:
    """Beside the Events of the API, in the order of time."""
    environment = player.played.environment
    questions = Questions(player.played, ChangeHistory(environment.clock), plain_cluster(3, 1))
    leader = player.played.cluster.observer.etcd_leader()

    rows = questions.events()

    assert [row["text"] for row in rows if row["reason"] == "Fault"] == [
        "Partition m1, m2, m3 begins",
        "Partition m1, m2, m3 ends",
    ]
    led = [row["text"] for row in rows if row["reason"] == "Leader"]
    assert f"etcd: {leader} leads" in led  # the first one was cut off
    assert {"Scheduled", "Fault"} <= {row["reason"] for row in rows}
    assert [row["at"][:19] for row in rows] == sorted(row["at"][:19] for row in rows)


def test_pods_are_explained_by_the_name_of_their_owner(player: Player) -> None:
    environment = player.played.environment
    questions = Questions(player.played, ChangeHistory(environment.clock), plain_cluster(3, 1))

    answer = questions.why("web")

    assert [pod["fine"] for pod in answer["pods"]] == [True] * 3
    assert (answer["conclusion"], answer["rows"]) == ("", [])
    with pytest.raises(CannotPlay, match="there was no pod 'wbe'"):
        questions.answer("why", {"name": "wbe"})


def test_a_fault_that_cannot_be_is_refused(player: Player) -> None:
    before = player.played.digest
    with pytest.raises(CannotPlay, match="m9"):
        player.played.take("fault", text='Crash("m9")')
    assert player.played.digest == before


def test_a_version_of_a_future_that_no_longer_comes_is_gone(player: Player) -> None:
    """The client lists anew: 410, as after a compaction. New versions are above all old ones."""
    now = player.played.revision
    player.input("rewind", now + 5000)
    player.run(1)

    status, answer = player.request(20, "GET", f"{PODS}?watch=true&resourceVersion={now + 40}")
    assert (status, orjson.loads(answer)["reason"]) == (410, "Expired")
    status, answer = player.request(21, "GET", PODS)
    version = int(orjson.loads(answer)["metadata"]["resourceVersion"])
    assert status == 200
    assert version > now + 5000
    status, _ = player.request(22, "GET", f"{PODS}?watch=true&resourceVersion={version}")
    assert status == 200
    assert not player.played.environment.truth.contradictions


def test_programs_of_a_scenario_run_beside_clients_from_outside() -> None:
    scenario = attrs.evolve(plain_cluster(1, 0).scenario, programs=(asked,))

    with PlayedCluster(scenario, 0) as played:
        played.come_up()

        assert "asked" in played.cluster.world.hosts


async def asked() -> None:
    """Do nothing, as a program."""


@pytest.mark.reports("goal-given")
def test_the_report_of_a_session_without_goals_is_inconclusive_and_shows_the_workloads(player):
    page = draw(player.played.outcome(explained=True))

    assert "○ inconclusive" in page
    assert "3 of 3 ready" in page
    assert "goals met" not in page
    assert "Replay:" not in page


def test_a_scenario_opens_although_its_workload_does_not_come_up():
    broken = deployment("web", 1, container={"resources": {"requests": {"cpu": "999"}}})

    with PlayedCluster(tiny(workload=[broken], come_up_s=10)) as played:
        played.come_up()
        played.run_to(played.now_ns + 10**9)

        assert played.now_s == 1
        assert "Insufficient cpu" in played.outcome().violations[0].text


def test_a_saved_session_repeats_a_heal_and_keeps_the_steps_that_are_still_to_come() -> None:
    faults = FaultPlan((Isolate("n1", start=At(0.5), end=For(30)), Crash("n1", start=At(20))))
    script = (Scale("web", replicas=2, at_s=40),)
    scenario = attrs.evolve(plain_cluster(1, 1, 1).scenario, faults=faults, script=script)

    with PlayedCluster(scenario) as played:
        played.come_up()
        for kind, text in (("fault", 'Crash("n1")'), ("heal", "")):
            played.run_to(played.now_ns + 10**9)
            played.take(kind, text=text)
        repeated, _ = scenario_of(played, "healed")

    assert repeated.script == script
    assert list(repeated.plan) == [
        Isolate("n1", start=At(0.5), end=For(1.5)),
        Crash("n1", start=At(1)),
        Restart("n1", start=At(2)),
    ]
