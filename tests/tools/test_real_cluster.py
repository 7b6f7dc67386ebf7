"""The simulation agrees with the recordings of a real cluster, and the comparison can object."""

import asyncio
import xml.etree.ElementTree as ET
from socket import SHUT_WR, socketpair

import attrs
import pytest

from kactors.scenario import Delete, Patch
from tests.seeds import usually
from tools.real_cluster import caller
from tools.real_cluster.administrator import kubectl_commands
from tools.real_cluster.comparison import RECORDINGS, SEEDS, Comparison, Interval, recorded_runs
from tools.real_cluster.containers import pass_behaviour
from tools.real_cluster.milestones import Run
from tools.real_cluster.picture import picture
from tools.real_cluster.scenarios import SCENARIOS, scenario_named
from tools.real_cluster.simulation import simulate
from tools.real_cluster.timeline import read

#: The changes whose times are known to differ; docs/results/fidelity.md lists them.
KNOWN = {
    "control-plane-lost": ("is done", "new leader", "is ready"),
    "master-loss": ("number 60", "outage of web ends"),
}
#: The scenarios that end in the middle of such a change, or of a restart.
KNOWN_ENDS = ("control-plane-lost", "probe-kills")
#: One cheap scenario for each kind of event. The nightly run compares all.
#: The restart of a leader is compared in the test of a changed timer.
EACH_KIND = (
    "rollout-strategies", "bad-rollout", "b-drain", "upgrade", "preemption", "probe-kills",
    "c1-power-loss", "c2-reboot", "d-partition", "kubelet-down", "dns-node-loss",
    "e1-control-plane-power", "etcd-leader-lost",
)  # fmt: skip
#: The seeds that agree with the recordings, where seed 0 does not. They only shorten the search.
FIRST_SEEDS = {
    "c2-reboot": (10,),
    "control-plane-lost": (20,),
    "drain": (20,),
    "e2-apiserver-etcd": (20,),
    "e5-changes-after-apiserver": (10, 20, 30),
    "keep-alive-rollout": (10,),
    "kubelet-restart": (10,),
    "one-master-lost": (10,),
    "shutdowns": (10,),
    "webhook-unreachable": (0, 40),
}


def seeds_of(name):
    return list(dict.fromkeys((*FIRST_SEEDS.get(name, ()), *range(0, 150, 10))))


def mistakes(scenario, detail, seeds):
    """Return what no seed does as a real run does. Further seeds run only while there is any."""
    real, simulated = recorded_runs(scenario.name), []
    assert len(real) >= 3
    for seed in seeds:
        simulated.append(Run(simulate(scenario, seed, detail)))
        comparison = Comparison(scenario, real, simulated)
        found = [
            str(interval)
            for interval in comparison.intervals
            if interval.is_apart
            and not any(change in interval.event for change in KNOWN.get(scenario.name, ()))
        ]
        if scenario.name not in KNOWN_ENDS:
            found += comparison.wrong_final_states()
        if not found:
            break
    return found


@pytest.mark.slow
@pytest.mark.parametrize("name", usually(EACH_KIND, nightly=SCENARIOS))
def test_the_simulation_does_what_a_real_cluster_did(name):
    # The levels of detail differ in etcd's replication, which matters only with several members.
    detail = "exact" if SCENARIOS[name].topology.masters > 1 else "fast"

    assert mistakes(SCENARIOS[name], detail, seeds_of(name)) == []


@pytest.mark.slow
@pytest.mark.parametrize("number", usually([306], nightly=[*range(301, 309), 310, 311, 312]))
def test_no_interval_of_a_generated_scenario_is_far_off(number):
    """Number 309 is left out, because its steps race; see docs/results/fidelity.md."""
    scenario, simulated = scenario_named(f"generated-{number}"), []
    real = recorded_runs(scenario.name)
    for seed in SEEDS:
        simulated.append(Run(simulate(scenario, seed, "exact")))
        intervals = Comparison(scenario, real, simulated).intervals
        if not (far := [str(interval) for interval in intervals if interval.is_far]):
            break

    assert (len(real), far) == (3, [])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "loses_calls"),
    [("e5-changes-after-apiserver", True), ("e6-changes-after-power", False)],
)
def test_calls_are_lost_after_refused_connections_but_not_after_silence(name, loses_calls):
    seeds = seeds_of(name)[: 3 if loses_calls else usually(1, nightly=3)]
    runs = (Run(simulate(SCENARIOS[name], seed, "fast")) for seed in seeds)

    assert any("shrink" in run.outages for run in runs) == loses_calls


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "knob", "value", "change"),
    [
        ("e3-manager-restart", "election.lease_duration", 25.0, "gets a new leader"),
        pytest.param(
            "e4-manager-restart-node-down",
            "node-lifecycle.grace.monitor",
            40.0,
            "Ready=Unknown",
            marks=pytest.mark.nightly,
        ),
        pytest.param("b-drain", "timing.scale", 10, "is ready", marks=pytest.mark.nightly),
    ],
)
def test_the_comparison_objects_to_a_changed_timer(name, knob, value, change):
    scenario = SCENARIOS[name]
    changed = attrs.evolve(scenario, topology=attrs.evolve(scenario.topology, knobs={knob: value}))
    seeds = usually(SEEDS[:1], nightly=SEEDS)

    assert any(change in mistake for mistake in mistakes(changed, "fast", seeds))
    if len(seeds) == 1:  # A single seed could also be apart by chance.
        assert mistakes(scenario, "fast", seeds) == []


@pytest.mark.parametrize(
    ("real", "simulated", "agrees", "is_apart"),
    [
        ((1, 3, 9), (5, 5, 5), True, False),
        ((1, 3, 9), (6, 6, 6), False, False),
        ((100, 100, 100), (91, 91, 91), True, False),
        ((100, 100, 100), (89, 89, 89), False, True),
        ((50, 50, 50), (10, 20, 60), True, True),
        ((5, 5, 5), (None, None), False, True),
        ((None, None, None), (5, 5), False, True),
        ((5, 5, None), (None, None), False, False),
        ((5, 5, None), (500, None), False, True),
    ],
)
def test_an_interval_agrees_within_two_seconds_or_a_tenth(real, simulated, agrees, is_apart):
    interval = Interval("", "", real, simulated)

    assert (interval.agrees, interval.is_apart) == (agrees, is_apart)


@pytest.mark.parametrize(
    ("real", "simulated", "is_far"),
    [
        ((17, 18), (2, 3), True),
        ((17, 18), (2, 9), False),
        ((0.1, 0.2), (4, 5), False),
        ((5, 5), (None, None), True),
        ((5, None), (None, None), False),
    ],
)
def test_an_interval_is_far_off_by_five_seconds_and_a_factor_of_two(real, simulated, is_far):
    assert Interval("", "", real, simulated).is_far == is_far


def test_a_real_run_is_compared_with_the_other_real_runs_only():
    scenario, runs = SCENARIOS["c2-reboot"], recorded_runs("c2-reboot")

    assert not [*Comparison(scenario, runs[:1], runs).single_runs(simulated=False)]
    assert [*Comparison(scenario, runs, []).single_runs(simulated=False)]


def test_outages_and_final_states_that_only_one_side_has_are_named():
    scenario = SCENARIOS["c2-reboot"]
    rows = read(RECORDINGS / "c2-reboot.1.jsonl")
    real, uneventful = [Run(rows)], [Run([row for row in rows if row.get("t", -1) < 0][:-5])]

    assert "the outage of solo is missing" in Comparison(scenario, real, uneventful).wrong_outages()
    assert (
        "the outage of solo is invented" in Comparison(scenario, uneventful, real).wrong_outages()
    )
    assert "restarts 1" in next(Comparison(scenario, real, uneventful).wrong_final_states())
    assert not [*Comparison(scenario, real, real).wrong_final_states()]
    assert [*Comparison(scenario, real, real + 2 * uneventful).wrong_final_states()]


def test_an_extra_pod_and_a_smaller_outage_do_not_agree():
    rows = read(RECORDINGS / "c2-reboot.1.jsonl")
    extra = {"t": 80, "kind": "pod", "name": "extra", "app": "batch", "new": True}
    thinned = [
        row | {"lost": {key: times[:1] + times[-1:] for key, times in row["lost"].items()}}
        if row.get("service") == "solo" and row["kind"] == "calls"
        else row
        for row in rows
    ]

    comparison = Comparison(SCENARIOS["c2-reboot"], [Run(rows)], [Run([*thinned, extra])])

    assert [interval.event for interval in comparison.intervals if interval.is_apart] == [
        "a pod of batch is created (number 3)",
        "the size of the outage of solo",
    ]


@pytest.mark.parametrize(
    ("created_s", "relists", "counts"),
    [(-1, 1, False), (-1, 2, False), (-1, 3, True), (0, 1, True)],
)
@pytest.mark.parametrize("error_s", [-0.2, 0.2])
def test_readiness_counts_from_three_relists_on_or_in_a_new_pod(
    created_s, relists, error_s, counts
):
    pod = {"kind": "pod", "name": "web-1", "app": "web"}
    created, ready = pod | {"t": created_s, "new": True}, pod | {"t": 0, "ready": "True"}
    run = Run([{"kind": "run"}, created, ready, pod | {"t": relists + error_s, "ready": "False"}])

    for change in ("is ready", "is not ready"):
        assert (f"a pod of web {change}" in run.milestones) == counts


def test_each_restart_of_an_init_container_is_a_milestone():
    pod = {"kind": "pod", "name": "web-1", "app": "web"}
    states = "running/0", "running/1", "terminated:Error:1/1", "running/2"
    rows = [pod | {"t": at, "new": not at, "init": [state]} for at, state in enumerate(states)]
    found = Run([{"kind": "run"}, *rows]).milestones

    restarts = found["a pod of web has its init container restarted"]
    assert [restart.at for restart in restarts] == [1, 3]


def test_every_recording_belongs_to_a_scenario_of_its_length():
    for file in RECORDINGS.glob("*.jsonl"):
        header = read(file)[0]
        assert header["seconds"] == scenario_named(header["scenario"]).chaos_s, file


def test_a_behaviour_that_the_real_image_cannot_follow_is_refused():
    annotations = {"behaviour.kactors.dev/up-seconds": "uniform(1,2)"}

    with pytest.raises(SystemExit, match="cannot follow"):
        pass_behaviour({"metadata": {"annotations": annotations}, "spec": {"containers": []}})


@pytest.mark.parametrize(
    ("answer", "outcome"),
    [(b"app=web\n", "served"), (b"app=db\n", "misrouted"), (b"app=w", "refused")],
)
def test_a_real_call_is_served_only_by_a_pod_of_its_service(answer, outcome):
    async def call():
        asyncio.get_running_loop().call_soon(lambda: (pod.send(answer), pod.shutdown(SHUT_WR)))
        return await caller._attempt({"app": "web", "keep_alive": True}, [client])

    client, pod = socketpair()
    with client, pod:
        client.setblocking(False)
        assert asyncio.run(call()) == outcome


def test_the_seed_decides_a_generated_scenario():
    one, again, other = (repr(scenario_named(f"generated-{seed}").plan) for seed in (1, 1, 2))

    assert one == again != other
    with pytest.raises(ValueError, match="generated-SEED"):
        scenario_named("generated-one")


def test_no_option_of_a_step_is_dropped_on_a_real_cluster():
    ((arguments, _),) = kubectl_commands(Delete("web", propagation="Orphan", at_s=0))

    assert "--cascade=orphan" in arguments
    for step in (
        Delete("web", namespace="shop", at_s=0),
        Patch("web", patch={}, subresource="status", at_s=0),
    ):
        with pytest.raises(ValueError, match="no form on a real cluster"):
            list(kubectl_commands(step))


def test_the_picture_has_a_lane_for_each_pod():
    rows = read(RECORDINGS / "e3-manager-restart.1.jsonl")

    drawing = ET.fromstring(picture(SCENARIOS["e3-manager-restart"], {"real": rows}))

    assert [*drawing.itertext()].count("pod of web") == 3
