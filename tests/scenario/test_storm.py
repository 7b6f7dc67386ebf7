"""Storms: wild, but within their budget, and always the same for a seed."""

from collections import Counter

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import NodePool
from kactors.faults import Partition, Reorder
from kactors.faults.disk import LoseDisk, LostWrite, MisdirectedWrite
from kactors.faults.fault import Fault
from kactors.faults.host import Bounce, Crash, Reboot, Restart
from kactors.faults.vocabulary import VOCABULARY
from kactors.faults.when import At, Until
from kactors.runtime.random import stream
from kactors.scenario import FaultPlan, Scenario, Storm, Topology
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.runner.convergence import core_of
from kactors.scenario.storms.draw import Draw
from kactors.scenario.storms.fault_budget import FaultBudget
from kactors.scenario.storms.fault_patterns import FAULT_PATTERNS, POD_PATTERNS
from kactors.scenario.storms.member_faults import MEMBER_PATTERNS
from kactors.scenario.storms.outages import Moment, outage
from tests.scenario.tiny import tiny

PATTERNS = {**MEMBER_PATTERNS, **FAULT_PATTERNS, **POD_PATTERNS}
THREE = Topology.of(3, 4)


def down_spans(plan: FaultPlan, end_s: float) -> list[tuple[str, float, float]]:
    """Return when masters are down: until they are brought up, or healed at the end."""
    restarts = {
        (fault.host, fault.start.seconds)
        for fault in plan
        if isinstance(fault, Restart) and isinstance(fault.start, At)
    }
    spans = []
    for fault in plan:
        if not isinstance(fault, (Bounce, Crash, Reboot, LoseDisk)) or fault.host[0] != "m":
            continue
        assert isinstance(fault.start, At)
        begin = fault.start.seconds
        if isinstance(fault.end, Until):
            end = fault.end.seconds
        else:
            later = [at for host, at in restarts if host == fault.host and at > begin]
            end = min(later, default=end_s)
        spans.append((fault.host, begin, end))
    return spans


@settings(max_examples=60, deadline=None)
@given(seed=st.integers(0, 1 << 40), masters=st.sampled_from([1, 3, 5]))
def test_never_more_than_a_minority_of_masters_is_down(seed: int, masters: int) -> None:
    drawn = Storm(knobs=False).draw(seed, "x", Topology.of(masters, 3), 120.0, unlimited=False)
    spans = down_spans(drawn.plan, 120.0)
    for _, at, _ in spans:
        down = {host for host, begin, end in spans if begin <= at < end}
        assert len(down) <= (masters - 1) // 2, drawn.plan.to_python()


@pytest.mark.slow
@settings(max_examples=40, deadline=None)
@given(seed=st.integers(0, 1 << 40))
def test_every_fault_begins_in_chaos_and_ends(seed: int) -> None:
    """Faults that last for ever are for other budgets."""
    drawn = Storm().draw(seed, "x", THREE, 60.0, unlimited=False)
    for fault in drawn.plan:
        assert not fault.forever
        assert isinstance(fault.start, At)
    assert drawn == Storm().draw(seed, "x", THREE, 60.0, unlimited=False)


@pytest.mark.parametrize("name", PATTERNS)
def test_every_gust_comes_to_something(name: str) -> None:
    """Of a few draws each has at least one with faults, of hosts that there are."""
    found: list[Fault] = []
    for seed in range(8):
        draw = Draw(stream(seed, name), THREE, FaultBudget(THREE.master_names), 60.0)
        found += PATTERNS[name](draw)
    assert found
    FaultPlan(tuple(found)).check((*THREE.master_names, *THREE.node_names))


@pytest.mark.parametrize("name", PATTERNS)
def test_gusts_fit_the_smallest_cluster(name: str) -> None:
    """One master, of which none may be lost, and no nodes."""
    alone = Topology.of(1, 0)
    for seed in range(8):
        faults = PATTERNS[name](Draw(stream(seed, name), alone, FaultBudget(("m1",)), 60.0))
        FaultPlan(faults).check(("m1",))


def test_a_storm_knows_every_named_fault() -> None:
    assert Storm(VOCABULARY).patterns == tuple(VOCABULARY)


def test_default_storms_stop_hosts_and_only_unlimited_ones_bounce_all_masters() -> None:
    def most_down_at_once(plan: FaultPlan) -> int:
        starts = Counter(fault.start for fault in plan if isinstance(fault, Bounce))
        return max(starts.values(), default=0)

    def plans(*, unlimited: bool) -> list[FaultPlan]:
        storm = Storm(most=1, knobs=False)
        return [storm.draw(seed, "x", THREE, 60.0, unlimited=unlimited).plan for seed in range(40)]

    assert any(fault.kind == "Stop" for plan in plans(unlimited=False) for fault in plan)
    assert max(map(most_down_at_once, plans(unlimited=False))) == 1
    assert max(map(most_down_at_once, plans(unlimited=True))) == 3


@pytest.fixture(scope="module")
def cluster():
    with SimulatedCluster(THREE, 1) as made:
        made.world.run_for(5)
        yield made


@pytest.mark.slow
@pytest.mark.own_copy
@pytest.mark.parametrize("name", ["cut", "loss", "flapping-link"])
@pytest.mark.filterwarnings("ignore::kactors.faults.UntestedWarning")  # drawn faults may miss
def test_faults_of_links_strike_links_with_traffic(cluster: SimulatedCluster, name: str) -> None:
    """Each is replaced by a harmless one, so that they can all share one cluster."""
    faults = [
        Reorder(
            fault.source, fault.target, getattr(fault, "probability", 1.0),
            spread=1e-6, one_way=fault.one_way, start=fault.start, end=fault.end,
        )
        for seed in range(20)
        for fault in PATTERNS[name](Draw(stream(seed, name), THREE, FaultBudget(()), 5.0))
    ]  # fmt: skip
    injector = cluster.world.inject(FaultPlan(faults))
    cluster.world.run_for(17)
    counts = injector.counts()["Reorder"]

    assert counts.felt >= 0.8 * counts.fired > 0


def test_a_storm_may_be_limited() -> None:
    storm = Storm(("pause", "clock-jump"), most=2, knobs=False)
    for seed in range(30):
        drawn = storm.draw(seed, "x", THREE, 60.0, unlimited=False)
        assert 1 <= len(drawn.plan) <= 2
        assert {fault.kind for fault in drawn.plan} <= {"Pause", "ClockJump"}
        assert drawn.knobs == ()


def test_an_outage_lasts_until_chaos_ends_or_nearly_so() -> None:
    """Some begin right before a step, at the node that it is about."""
    aimed = 0
    for seed in range(60):
        budget = FaultBudget(THREE.master_names)
        draw = Draw(stream(seed, "outage"), THREE, budget, 100.0)
        found = outage(draw, (Moment(40.0, "n3"), Moment(50.0)))
        FaultPlan(found).check((*THREE.master_names, *THREE.node_names))
        for fault in found:
            assert isinstance(fault.start, At)
            assert isinstance(fault.end, Until)
            assert fault.start.seconds <= 50
            assert 75 <= fault.end.seconds <= 100
            aimed += 37 <= fault.start.seconds <= 40 and fault.hosts() == ("n3",)
    assert aimed


def test_some_storms_are_an_outage_alone() -> None:
    """The others have the same faults with and without this pattern."""
    usual = [name for name in Storm().patterns if name != "outage"]
    alone = 0
    for seed in range(40):
        drawn = Storm(knobs=False).draw(seed, "x", THREE, 60.0, unlimited=True).plan
        without = Storm(usual, knobs=False).draw(seed, "x", THREE, 60.0, unlimited=True).plan
        if not set(without) <= set(drawn):
            alone += 1
            assert len(drawn) == 1
    assert 2 <= alone <= 14


def test_a_storm_without_knobs_leaves_the_scenarios_own_as_they_are() -> None:
    topology = Topology.of(1, 1, dns_replicas=0, knobs={"kubelet.sync_seconds": 30.0})
    scenario = tiny(topology=topology, faults=Storm(("pause",), knobs=False))
    assert scenario.drawn(1).topology == topology


@pytest.mark.slow
@pytest.mark.parametrize(("gust", "most"), [("bounce", 3), ("lose-disk", 2)])
def test_beyond_the_budget_more_masters_are_lost(gust: str, most: int) -> None:
    """Sometimes all of them are down, and all but one forget."""
    lost = []
    for seed in range(40):
        drawn = Storm((gust,)).draw(seed, "x", THREE, 60.0, unlimited=True)
        lost.append(len({fault.hosts()[0] for fault in drawn.plan if fault.hosts()[0] < "n"}))
    assert max(lost) == most


def test_knobs_are_turned_in_half_of_the_runs_and_fit_together() -> None:
    """A cluster can be made with them; those that a scenario sets stay as they are."""
    fixed = Topology.of(1, 1, dns_replicas=0, knobs={"etcd.tick_seconds": 0.07})
    turned: Counter[str] = Counter()
    runs = 40
    for seed in range(runs):
        drawn = Storm().draw(seed, "x", fixed, 60.0, unlimited=False)
        knobs = dict(drawn.knobs)
        assert knobs["etcd.tick_seconds"] == 0.07
        turned.update(knobs.keys() - {"etcd.tick_seconds"})
        turned["runs"] += len(knobs) > 1
        if seed < 6:
            topology = Topology.of(1, 1, dns_replicas=0, knobs=knobs)
            with SimulatedCluster(topology, seed) as cluster:
                assert cluster.topology.knobs == drawn.knobs
    assert runs * 0.25 < turned["runs"] < runs * 0.75
    assert len(turned) > 20


@pytest.mark.parametrize(
    ("gusts", "most", "problem"),
    [
        (("bounse",), 3, "did you mean 'bounce'"),
        ((), 3, "has no patterns"),
        (("cut",), 0, "at least 1"),
    ],
)
def test_what_no_storm_can_be_is_refused(gusts: tuple[str, ...], most: int, problem: str) -> None:
    with pytest.raises(InvalidScenario, match=problem):
        Storm(gusts, most=most)


def test_a_claim_holds_for_a_while_after_a_masters_return() -> None:
    """Others rely on it only then; nodes need no permission."""
    budget = FaultBudget(("m1", "m2", "m3"))
    assert budget.permits("m1", 10, 20)
    assert budget.permits("m1", 15, 16), "it is down anyway"
    assert not budget.permits("m2", 30, 31)
    assert not budget.permits("m2", 1, 11)
    assert budget.permits("m2", 40, 41)
    assert budget.permits("n1", 15, 16)
    assert not FaultBudget(("m1",)).permits("m1", 0, 1)
    assert FaultBudget(("m1",), unlimited=True).permits("m1", 0, 1)


@pytest.mark.parametrize("unlimited", [False, True])
def test_a_master_whose_disk_lies_is_left_alone_until_it_has_another(unlimited: bool) -> None:
    """This holds for every budget: with the data of such a disk no consensus can be right."""
    budget = FaultBudget(("m1", "m2", "m3"), unlimited=unlimited)
    assert budget.permits("m1", 10, 20)
    assert not budget.permits("m1", 15, 30, alone=True), "it may come back in between"
    assert budget.permits("m1", 40, 50, alone=True)
    assert not budget.permits("m1", 45, 46)
    assert budget.permits("m1", 70, 71)


def test_no_more_than_a_minority_of_masters_forgets() -> None:
    """They have no vote any more, so two of three would be the end, however far apart."""
    budget = FaultBudget(("m1", "m2", "m3"))
    assert budget.permits("m1", 10, 20, forgets=True)
    assert not budget.permits("m2", 500, 501, forgets=True)
    assert budget.permits("m2", 500, 501)
    assert budget.permits("m1", 600, 601, forgets=True), "it has nothing to forget"


def test_one_master_always_remembers() -> None:
    """This holds for every budget: members whose disks are all empty are a new cluster."""
    budget = FaultBudget(("m1", "m2", "m3"), unlimited=True)
    assert budget.permits("m1", 10, 20, forgets=True)
    assert budget.permits("m2", 10, 20, forgets=True)
    assert not budget.permits("m3", 500, 501, forgets=True)
    assert budget.permits("m3", 10, 20)
    assert not FaultBudget(("m1",), unlimited=True).permits("m1", 0, 1, forgets=True)


@pytest.mark.slow
@settings(max_examples=60, deadline=None)
@given(seed=st.integers(0, 1 << 40), unlimited=st.booleans())
def test_who_wrote_to_a_lying_disk_comes_back_with_an_empty_one(seed: int, unlimited: bool) -> None:
    """Nothing takes such a master down before."""
    storm = Storm(("lost-write", "misdirected-write", "bounce", "lose-disk", "torn-write"))
    plan = storm.draw(seed, "x", THREE, 120.0, unlimited=unlimited).plan
    for lying in plan:
        if not isinstance(lying, (LostWrite, MisdirectedWrite)):
            continue
        assert isinstance(lying.start, At)
        assert isinstance(lying.end, Until)
        downs = [
            (fault.kind, fault.start.seconds)
            for fault in plan
            if isinstance(fault, (Bounce, LoseDisk))
            and fault.host == lying.host
            and isinstance(fault.start, At)
            and lying.start.seconds <= fault.start.seconds <= lying.end.seconds
        ]
        assert downs == [("LoseDisk", lying.end.seconds)]


def random_core(seed: int, *faults: Fault) -> tuple[str, ...]:
    """Return the core of a run on three masters and four nodes."""
    scenario: Scenario = tiny(topology=THREE, faults=FaultPlan(faults), core="random", workload=())
    return core_of(scenario, seed)


def test_a_core_can_come_round() -> None:
    """It has a quorum of masters and half of the nodes, and it is not always the same."""
    cores = [random_core(seed) for seed in range(60)]
    for core in cores:
        assert sum(name[0] == "m" for name in core) >= 2
        assert sum(name[0] == "n" for name in core) >= 2
        assert list(core) == [name for name in tiny(topology=THREE).hosts if name in core]
    assert len(set(cores)) > 20
    assert core_of(tiny(topology=THREE), 0) == tiny(topology=THREE).hosts


def test_a_core_does_not_need_those_who_lost_their_disks() -> None:
    """They have no vote until they have learnt everything anew."""
    lost = LoseDisk("m2", start=At(1), end=Until(2))
    for seed in range(30):
        core = random_core(seed, lost)
        assert {"m1", "m3"} <= set(core)
    unknown = LoseDisk("@leader", start=At(1), end=Until(2))
    assert len(random_core(0, unknown)) == 7


@pytest.mark.slow
def test_a_storm_fills_no_disk_of_a_worker_whose_pressure_would_outlast_the_run():
    plans = [Storm().draw(seed, "disks", THREE, 60, unlimited=False).plan for seed in range(100)]
    full = {fault.host for plan in plans for fault in plan if fault.kind == "DiskFull"}
    assert full
    assert full.isdisjoint(THREE.node_names)


def test_a_partition_between_zones_follows_the_label_of_a_pool() -> None:
    topology = Topology(
        pools=(NodePool(count=2, labels=(("topology.kubernetes.io/zone", "zone-c"),)),)
    )
    plans = (
        Storm(knobs=False).draw(seed, "x", topology, 120.0, unlimited=False).plan
        for seed in range(200)
    )
    cuts = [fault for plan in plans for fault in plan if isinstance(fault, Partition)]
    assert (("m3", "n1", "n2"), ("m1", "m2")) in [cut.groups for cut in cuts]


@pytest.mark.parametrize(("pattern", "repair"), [("crash", Restart), ("bit-rot", LoseDisk)])
def test_a_later_seed_keeps_the_repair_of_a_host_that_was_struck_before(
    pattern: str, repair: type[Fault]
) -> None:
    storm, later_repairs = Storm((pattern,), most=1, knobs=False), 0
    for seed in range(40):
        first = storm.draw(seed, "x", THREE, 10.0, unlimited=False).plan.faults
        future = storm.draw(seed, "x", THREE, 10.0, unlimited=False, later_seeds=[(5, 99)]).plan
        starts = [fault.start.seconds for fault in first if isinstance(fault.start, At)]
        if starts[0] <= 5 < starts[-1]:
            later_repairs += 1
            assert isinstance(first[-1], repair)
            assert first[-1] in future.faults
        elif starts[0] > 5:
            assert not set(first) & set(future)
    assert later_repairs


@pytest.mark.parametrize("pattern", ["late-writes", "outage"])
def test_a_fault_may_begin_in_the_last_millisecond_of_chaos(pattern: str) -> None:
    for seed in range(10):
        assert Storm((pattern,), knobs=False).draw(seed, "x", THREE, 0.0004, unlimited=False).plan


def test_a_single_pattern_needs_no_tuple() -> None:
    assert Storm("bounce") == Storm(("bounce",))
