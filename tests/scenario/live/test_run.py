"""Scenarios in real time: the same goals, steps and report, and the names of what is left out."""

from collections.abc import Awaitable, Callable
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import attrs
import pytest
import trio  # noqa: TID251 - real time

from kactors.actors import Actor, Address
from kactors.actors.handlers import serves
from kactors.actors.live_world import LiveWorld
from kactors.actors.requester import HostRequester
from kactors.api.kubelet_requests import GetUsage, Usage
from kactors.api.pods import all_containers
from kactors.apiserver.authentication.user import admin_user
from kactors.cli.common.scenarios import show
from kactors.cluster.live import identities
from kactors.cluster.live.control import HostControl
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.errors import LiveClusterError
from kactors.cluster.live.events import Seen
from kactors.cluster.live.process import Hosts, plans_of
from kactors.cluster.live.transports import transport_of
from kactors.cluster.plan import Blueprint
from kactors.evidence.verdict import Coverage
from kactors.faults import (
    At,
    Bounce,
    Cut,
    Delay,
    DiskFull,
    Exponential,
    FaultPlan,
    For,
    Isolate,
    TornWrite,
)
from kactors.scenario import (
    Always,
    ApiAnswers,
    ApiClients,
    Calls,
    Eventually,
    Gone,
    Leads,
    NodePool,
    NodesReady,
    Not,
    NoTwoLead,
    Ready,
    Running,
    Scale,
    Scenario,
    Served,
    Topology,
    deployment,
    job,
    service,
)
from kactors.scenario.client_noise import noisy_client
from kactors.scenario.live.cluster import LiveCluster
from kactors.scenario.live.forms import live_scenario
from kactors.scenario.live.run import LiveOptions, _Run, as_real, run_live, run_on
from kactors.scenario.live.target import ClusterTarget
from kactors.scenario.report import draw
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.token import token_for
from kactors.storage.live_disk import LiveDisk
from kactors.transport.memory import MemoryHub
from tests.scenario.tiny import tiny

TOPOLOGY = Topology.of(masters=1, nodes=2, dns_replicas=0)


async def _run(root: Path, scenario: Scenario, progress: Callable[[str], bool]) -> Outcome:
    """Run a scenario on a cluster in this process."""
    data = DataDirectory(root)
    settings = data.prepare(masters=1, nodes=2, knobs={}, now=datetime.now(UTC))  # noqa: TID251
    blueprint = Blueprint(settings.topology, identities.token_authority(data.pki))
    hub = MemoryHub()
    with ExitStack() as disks:
        async with LiveWorld() as world, trio.open_nursery() as nursery:
            hosts = Hosts(world, lambda _: None, None)
            for process in settings.processes:
                for plan in plans_of(settings, blueprint, process):
                    disk = disks.enter_context(LiveDisk(data.disk_of(plan.name)))
                    hosts.add(plan, lambda _, name=plan.name: hub.transport(name), disk)
            outside = world.add_host("outside", lambda _: hub.transport("outside"))
            cluster = LiveCluster(
                settings.topology, HostControl(), outside, blueprint.client_of(admin_user()),
                nursery, seed=1,
            )  # fmt: skip
            cluster.observer.seen = Seen("m1", ("m1",), ("n1", "n2"))
            options = LiveOptions(data=root, progress=progress)
            target = ClusterTarget(cluster, nursery)
            outcome = await run_on(cluster, target, scenario, 1, options)
            await hosts.stop()
            nursery.cancel_scope.cancel()
    return outcome


@pytest.mark.slow
@pytest.mark.live
def test_a_scenario_has_its_verdict_and_its_timeline_in_real_time(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    scenario = Scenario(
        name="live",
        topology=TOPOLOGY,
        workload=(deployment("web", replicas=2), service("web")),
        script=(Scale("web", replicas=3, at_s=1),),
        api_clients=ApiClients(1),
        goals=(
            Always("pods run on", Running("web", pods=2)),
            Always("any kind is observed", Not(Gone("serviceaccounts", "default"))),
            Eventually("there are more", Ready("web", replicas=3), after=1),
            Eventually("a scheduler leads", Leads("scheduler")),
            Eventually("clients are answered", ApiAnswers(1)),
            Eventually("what cannot be is missed", Ready("web", replicas=9), within=3),
        ),
        chaos_s=4,
        come_up_s=600,
        converge_s=600,
    )
    said: list[str] = []

    def progress(text: str) -> bool:
        said.append(text)
        return False

    outcome = trio.run(_run, tmp_path, scenario, progress)
    standing = {goal.name: goal.met for goal in outcome.goals}
    assert standing.pop("what cannot be is missed") is False
    assert standing["pods run on"], outcome.violations
    assert standing["any kind is observed"]
    assert outcome.verdict == "violated"
    assert "what cannot be is missed" in outcome.violations[0].text
    assert outcome.timeline.samples[-1].pods["Ready"] >= 2
    assert [step.summary for step in outcome.timeline.steps] == ["Scale web to 3"]
    assert outcome.as_json()["verdict"] == "violated"
    show(attrs.evolve(outcome, violations=(), interrupted=True))
    shown = capsys.readouterr().out
    assert "INCONCLUSIVE: it was interrupted" in shown
    assert "s in real time" in shown
    assert "virtual" not in shown + draw(outcome) + "".join(said)


class Kubelet(Actor):
    """Says that nothing runs."""

    @serves
    def on_usage(self, asked: GetUsage) -> Usage:
        """Answer."""
        del asked
        return Usage(())


class Silent:
    """A cluster of which nothing is heard."""

    async def run(self, until: Callable[[], Awaitable[str]]) -> None:
        """Wait for the end."""
        await until()


class Broken:
    """A cluster that cannot be."""

    async def run(self, _: object) -> None:
        """Say why."""
        raise LiveClusterError("there is no network")


@pytest.mark.parametrize(
    ("cluster", "come_up_s", "why"),
    [
        (Silent(), 0.1, r"did not come up in 0\.1 s: 0 apiservers serve"),
        (Broken(), 600, "no network"),
    ],
)
def test_a_cluster_that_does_not_come_up_ends_the_run(
    tmp_path: Path, cluster: Any, come_up_s: float, why: str
) -> None:
    scenario = Scenario(name="never", topology=TOPOLOGY, come_up_s=come_up_s)
    run = _Run(scenario, 1, LiveOptions(data=tmp_path), DataDirectory(tmp_path))
    with pytest.raises(LiveClusterError, match=why):
        run.start(cluster)


@pytest.mark.live
def test_who_runs_a_scenario_reaches_the_kubelets(tmp_path: Path) -> None:
    async def main() -> None:
        data = DataDirectory(tmp_path)
        settings = data.prepare(masters=1, nodes=1, knobs={}, now=datetime.now(UTC))  # noqa: TID251
        async with LiveWorld() as world:
            node = world.add_host("n1", transport_of(data, settings, "n1"))
            node.deploy(Kubelet, "kubelet")
            transport = transport_of(data, settings, "client-15", to_nodes=True)
            client = world.add_host("client-15", transport)
            asking = HostRequester(client.system, "scenario")
            usage = await asking.request(Address("n1", "kubelet"), GetUsage(), timeout=600.0)
            assert usage.containers == ()

    trio.run(main)


def test_what_has_no_live_form_is_left_out_and_named() -> None:
    scenario = Scenario(
        name="mixed",
        topology=TOPOLOGY,
        workload=(deployment("web", replicas=1), service("web")),
        calls=(Calls("web"),),
        faults=FaultPlan((
            Bounce("m1", start=At(1), end=For(2)),
            Bounce("n1", start=At(1), end=For(2)),
            Cut("m1", "n1", start=At(1), end=For(2)),
            Delay("m1", "n1", Exponential(0.1), start=At(1), end=For(2)),
            DiskFull("m1", start=At(1), end=For(2)),
            TornWrite("m1", start=At(1), end=For(2)),
        )),
        goals=(
            Always("one leader", NoTwoLead()),
            Always("nodes", NodesReady()),
            Eventually("served", Served("web")),
        ),
    )  # fmt: skip
    found, left_out = live_scenario(scenario, containers=False)
    assert [fault.kind for fault in found.plan] == ["Bounce", "Bounce", "Cut", "Delay", "DiskFull"]
    assert [goal.name for goal in found.goals] == ["nodes"]
    assert found.calls == ()
    assert [text.partition(":")[0] for text in left_out[1:]] == [
        "goal 'one leader'", "goal 'served'", "dns_replicas of the topology", "calls",
    ]  # fmt: skip
    assert left_out[0].startswith("TornWrite")
    real, more = live_scenario(scenario, containers=True)
    assert real.plan == found.plan
    assert [goal.name for goal in real.goals] == ["nodes", "served"]
    assert any("tc netem" in text for text in more)


@pytest.mark.parametrize(
    ("changes", "part"),
    [
        ({"topology": Topology(zones=("a", "b"))}, "zones of"),
        ({"topology": Topology(pools=(NodePool(labels={"gpu": "yes"}),))}, "pools of"),
        ({"goals": (Eventually("gone", Gone("widgets")),)}, "goal 'gone'"),
        *(
            ({"faults": FaultPlan((Isolate(host, start=At(1), end=For(1)),))}, f"aimed at {host}")
            for host in ("noisy", "admin", "@pod:default/app=web")
        ),
    ],
)
def test_what_only_a_simulated_cluster_has_is_named(changes: dict[str, Any], part: str) -> None:
    scenario = Scenario(name="x", controllers=(noisy_client("noisy"),), **changes)
    possible, left_out = live_scenario(scenario, containers=False)
    assert not possible.plan
    assert not possible.goals
    assert any(part in text for text in left_out)


@pytest.mark.parametrize("kind", ["secrets", "Secret"])
def test_a_goal_about_a_built_in_kind_is_kept_to_be_checked_or_refused(kind: str) -> None:
    scenario = Scenario(name="x", goals=(Eventually("gone", Gone(kind)),))
    assert live_scenario(scenario, containers=False)[0].goals == scenario.goals


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        (
            {"faults": FaultPlan((TornWrite("m1", start=At(0), end=For(1)),))},
            (
                "faults started: check their starts and targets. A planned fault needs a "
                "`start` before the end of the run, and a host or a pod that exists at that "
                "time; random faults need a longer run"
            ),
        ),
        (
            {"goals": (Always("one leader", NoTwoLead()),)},
            (
                "goals was judged: check the names in them. Each must name objects that the "
                "scenario creates, and its `after` must be before the end of the run"
            ),
        ),
    ],
)
def test_a_run_without_any_of_its_faults_or_goals_has_tested_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, changes: dict[str, Any], reason: str
) -> None:
    held = attrs.evolve(tiny(chaos_s=1, workload=()).run(), coverage=Coverage(), violations=())
    monkeypatch.setattr(_Run, "start", lambda *_: held)
    scenario = Scenario(name="x", topology=TOPOLOGY, **changes)
    outcome = run_live(scenario, 0, LiveOptions(data=tmp_path))
    assert outcome.judgement.reason == f"none of the {reason}"
    assert outcome.replay == str(token_for(scenario.drawn(0), 0))


def test_containers_end_as_their_simulated_ones_would() -> None:
    made = as_real(job("report", completions=1, seconds=2))
    container = made["spec"]["template"]["spec"]["containers"][0]
    assert container["command"] == ["sh", "-c", "sleep 2; exit 0"]
    made = as_real(deployment("web", replicas=1, behaviour={"run-seconds": "2m"}))
    assert made["spec"]["template"]["spec"]["containers"][0]["command"][2] == "sleep 120; exit 0"
    web = deployment("web", replicas=1)
    assert as_real(web) == web


@pytest.mark.parametrize(
    ("behaviour", "extra", "scripts"),
    [
        ({}, {}, ["sleep 1; exit 0", None]),
        ({}, {"restartPolicy": "Always"}, [None, None]),
        ({"run-seconds.web": "uniform(3,4)"}, {}, ["sleep 1; exit 0", "sleep 3; exit 0"]),
        ({"exit-code.setup": "2"}, {}, ["sleep 1; exit 2", None]),
    ],
)
def test_each_container_ends_by_its_own_behaviour(
    behaviour: dict[str, Any], extra: dict[str, str], scripts: list[str | None]
) -> None:
    setup = {"name": "setup", "image": "setup:1", **extra}
    web = deployment("web", replicas=1, behaviour=behaviour)
    web["spec"]["template"]["spec"]["initContainers"] = [setup]
    containers = all_containers(as_real(web)["spec"]["template"])
    assert [container.get("command", [None])[-1] for container in containers] == scripts


@pytest.mark.parametrize(
    ("calls", "spec"),
    [
        (Calls("web"), {"clusterIP": "None"}),
        (Calls("web-0.web"), {"clusterIP": "None"}),
        (Calls("web"), {"type": "ExternalName"}),
        (Calls("web"), {"ports": [{"port": 53, "protocol": "UDP"}]}),
        (Calls("web", protocol="UDP"), {}),
        (Calls("10.96.0.7"), {}),
    ],
)
def test_calls_that_live_clients_cannot_make_are_left_out_with_their_goals(
    calls: Calls, spec: dict[str, Any]
) -> None:
    web = service("web")
    web["spec"] |= spec
    goals = (Always("served", Served(calls.service)),)
    scenario = Scenario(name="x", workload=(web,), calls=(calls,), goals=goals)
    possible, left_out = live_scenario(scenario, containers=True)
    assert not possible.calls
    assert not possible.goals
    assert any(repr(calls) in text for text in left_out)


@pytest.mark.parametrize(("host", "is_named"), [("n2", True), ("m1", False)])
def test_a_fault_of_a_node_cannot_strike_only_its_own_calls(host: str, is_named: bool) -> None:
    faults = FaultPlan((Isolate(host, start=At(1), end=For(1)),))
    scenario = Scenario(name="x", calls=(Calls("web"),), faults=faults)
    left_out = live_scenario(scenario, containers=True)[1]
    assert any("from n1" in text for text in left_out) is is_named
