"""A zone stands for its hosts in faults, steps, calls and goals."""

import pytest

from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import NodePool
from kactors.faults import UntestedWarning
from kactors.scenario import (
    AllOf,
    Always,
    At,
    Bounce,
    Calls,
    Drain,
    Drop,
    Eventually,
    FaultPlan,
    For,
    Gone,
    Isolate,
    Loss,
    Messages,
    NodesReady,
    Not,
    Partition,
    RemoveMember,
    Restart,
    Scale,
    Scenario,
    Topology,
    Uncordon,
    cut_zone,
    deployment,
)
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.yaml_format.files import scenarios_to_yaml

TOPOLOGY = Topology.of(masters=1, nodes=3, zones=("a", "b"), dns_replicas=0)
A, B = ("m1", "n1", "n3"), ("n2",)
WHEN = {"start": At(1), "end": For(5)}


def as_run(**fields):
    return Scenario(name="zones", topology=TOPOLOGY, **fields).drawn(0)


@pytest.mark.parametrize(
    ("fault", "meant"),
    [
        (Bounce("a", **WHEN), [Bounce(host, **WHEN) for host in A]),
        (Isolate("a", **WHEN), [Partition((A, B), **WHEN)]),
        (Isolate("a", "in", **WHEN), [Partition((B, A), one_way=True, **WHEN)]),
        (Loss("a", "*", 0.5, **WHEN), [Loss(A, B, 0.5, **WHEN)]),
        (Loss("n1", "a", 0.5, **WHEN), [Loss(("n1",), ("m1", "n3"), 0.5, **WHEN)]),
        (
            Partition((("a",), ("b", "m1")), **WHEN),
            [Partition((("n1", "n3"), ("n2", "m1")), **WHEN)],
        ),
    ],
)
def test_a_fault_of_a_zone_is_one_of_its_hosts(fault, meant):
    assert as_run(faults=FaultPlan((fault,))).plan == FaultPlan(meant)


def test_steps_calls_and_goals_take_the_hosts_that_fit():
    scenario = as_run(
        script=(Drain("a", at_s=1), RemoveMember("a", at_s=2)),
        calls=(Calls("web", hosts=("a",)),),
        goals=(Always("there", Not(Gone("nodes", "a"))),),
    )
    assert scenario.script == (Drain("n1", at_s=1), Drain("n3", at_s=1), RemoveMember("m1", at_s=2))
    assert scenario.calls[0].hosts == ("n1", "n3")
    assert scenario.goals[0].predicate == Not(AllOf((Gone("nodes", "n1"), Gone("nodes", "n3"))))


def test_a_zone_without_such_hosts_and_a_misspelt_zone_are_errors():
    with pytest.raises(InvalidScenario, match="zone 'b' has no masters"):
        as_run(script=(RemoveMember("b", at_s=2),))
    with pytest.raises(InvalidScenario, match="did you mean 'zone-a'"):
        Scenario(name="x", faults=FaultPlan((Bounce("zonea", **WHEN),)))


@pytest.mark.slow
def test_only_the_nodes_of_a_silenced_zone_are_lost():
    outcome = as_run(
        faults=FaultPlan((Drop(Messages(source="b"), start=At(1), end=For(60)),)),
        goals=(
            Always("a stays", NodesReady(zone="a")),
            Eventually("b is lost", Not(NodesReady(zone="b"))),
        ),
        chaos_s=62,
    ).run()
    assert outcome.verdict == "held"


def test_a_running_cluster_takes_a_zone():
    with SimulatedCluster(TOPOLOGY) as cluster:
        cluster.world.inject(Bounce("a", **WHEN))
        cluster.world.run_for(2)
        assert tuple(name for name, host in cluster.world.hosts.items() if not host.machine.up) == A


GROWING = Topology(
    masters=1,
    pools=(
        NodePool(
            count=1, most=2, capacity={"pods": "1"}, labels={"topology.kubernetes.io/zone": "b"}
        ),
    ),
    zones=("a", "b"),
    dns_replicas=0,
    cloud=True,
)
LONG = {"start": At(1), "end": For(70)}


def test_a_fault_of_a_zone_strikes_the_machines_that_it_has_at_the_start():
    with SimulatedCluster(GROWING) as cluster:
        injector = cluster.world.inject(Bounce("b", **WHEN))
        added, gone = cluster.add_node(), cluster.add_node()
        cluster.terminate_instance(gone)
        cluster.world.run_for(2)
        assert injector.active() == (Bounce("n1", **WHEN), Bounce(added, **WHEN))
        cluster.world.run_for(6)
        assert [name for name, host in cluster.world.hosts.items() if not host.machine.up] == [gone]
        cluster.add_node()
        assert not injector.outgrown()


def test_another_plan_keeps_the_faults_of_added_hosts():
    with SimulatedCluster(GROWING) as cluster:
        plan = FaultPlan((Bounce("b", **WHEN),))
        injector = cluster.world.inject(plan)
        added = cluster.add_node()
        cluster.world.run_for(2)
        injector.replace_unarmed(plan)
        injector.arm(10)
        injector.heal()
        assert cluster.world.hosts[added].machine.up


@pytest.mark.slow
@pytest.mark.parametrize(
    "fault",
    [
        Bounce("b", **LONG),
        cut_zone(GROWING, "b", **LONG),
        pytest.param(Drop(Messages(source="b"), **LONG), marks=pytest.mark.nightly),
    ],
)
def test_a_fault_of_a_zone_strikes_the_nodes_that_the_autoscaler_has_added(fault):
    outcome = Scenario(
        name="zones",
        topology=GROWING,
        workload=(deployment("web", 2),),
        faults=FaultPlan((fault,)),
        goals=(Eventually("both are lost", Not(NodesReady(1, zone="b")), after=2),),
        chaos_s=72,
    ).run()
    assert (outcome.verdict, list(outcome.warnings)) == ("held", [])


@pytest.mark.slow
@pytest.mark.parametrize(("target", "is_warned"), [("b", True), ("n1", False)])
def test_a_fault_of_a_zone_warns_that_it_spares_nodes_that_join_later(target, is_warned):
    outcome = Scenario(
        name="zones",
        topology=GROWING,
        workload=(deployment("web", 1),),
        script=(Scale("web", replicas=2, at_s=0),),
        faults=FaultPlan((Bounce(target, start=At(15), end=For(70)),)),
        chaos_s=86,
    ).run()
    assert any("spared nodes" in text for text in outcome.warnings) == is_warned


def test_an_active_partition_of_a_zone_names_the_added_hosts():
    with SimulatedCluster(GROWING) as cluster:
        injector = cluster.world.inject(cut_zone(GROWING, "b", **WHEN))
        added = cluster.add_node()
        cluster.world.run_for(2)
        assert injector.active() == (Partition((("n1", added), ("m1",)), **WHEN),)


def test_a_restart_of_a_zone_does_not_revive_a_terminated_instance():
    with (  # noqa: PT031 - the world warns at its end
        pytest.warns(UntestedWarning, match="switched off by a cloud"),
        SimulatedCluster(GROWING) as cluster,
    ):
        cluster.terminate_instance("n1")
        cluster.world.inject(Restart("b", start=At(0)))
        cluster.world.run_for(0.1)
        assert not cluster.world.hosts["n1"].machine.up


@pytest.mark.parametrize(
    ("fields", "zones"),
    [
        ({"script": (Drain("b", at_s=1),)}, ("b",)),
        ({"script": (Drain("n1", at_s=1), RemoveMember("a", at_s=1))}, ()),
        ({"goals": (Eventually("gone", Gone("nodes", "b")),)}, ("b",)),
    ],
)
def test_a_drawn_scenario_remembers_the_zones_that_stood_for_nodes(fields, zones):
    assert Scenario(name="zones", topology=GROWING, **fields).drawn(0).replaced_zones == zones


@pytest.mark.slow
def test_an_added_node_is_in_the_timeline_and_a_step_that_misses_it_warns():
    outcome = Scenario(
        name="zones",
        topology=GROWING,
        workload=(deployment("web", 2),),
        script=(Uncordon("b", at_s=0),),
        faults=FaultPlan((Bounce("b", **WHEN),)),
        chaos_s=8,
    ).run()
    assert [span.host for span in outcome.timeline.host_spans] == ["default-1", "n1"]
    assert "default-1" in outcome.timeline.hosts
    assert any("the zone b leave out" in text for text in outcome.warnings)


def test_the_file_of_a_drawn_scenario_names_only_the_hosts():
    of_zone, of_host = (
        Scenario(name="zones", topology=GROWING, script=(Drain(target, at_s=1),)).drawn(0)
        for target in ("b", "n1")
    )
    assert scenarios_to_yaml(of_zone) == scenarios_to_yaml(of_host)
