"""The figures of a policy depend on nothing but the policy, the trace and the seed."""

import json
from pathlib import Path

import pytest

from kactors.bench import Policy, Settings, load_trace
from kactors.bench.traces.events import initial_nodes, make_node
from kactors.bench.traces.generator import generate
from kactors.runtime.random import Random
from kactors.scheduler.framework.plugin import QueueSortPlugin
from tests.bench.test_external import POLLING, needs_kube_scheduler
from tests.bench.traces.helpers import GIB, replayed, written
from tests.cli.test_bench import run
from tests.seeds import usually

pytestmark = pytest.mark.usefixtures("young_garbage_only")

NODES = [make_node(name, (("cpu", 8000), ("memory", 64 * GIB))) for name in "ab"]
POLICIES = ("default", "bin-packing", "first-ties", "bin-packing+first-ties")
#: The figures that are measured on the real machine.
MEASURED = ("cpu_seconds", "pods_per_cpu_second", "attempt_s", "memory_bytes", "relative_cpu_time")
#: After five minutes upstream's queue tries ``c`` again, and thereby puts it behind ``d``.
OVERTAKING = "name,arrival,duration,cpu\na,0,719,8\nb,44,3016,1\nc,335,3000,8\nd,426,717,1\n"
ONE_NODE = ("--trace=t.csv", "--nodes=1", "--node-size=cpu=8")


@pytest.fixture(autouse=True)
def _in_folder_with_trace(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("t.csv").write_text(OVERTAKING)


def decided(figures):
    return {name: value for name, value in figures.items() if not name.startswith(MEASURED)}


def columns(*options):
    """Return the figures of all rounds that do not depend on the machine, by column."""
    return {
        policy["name"]: decided(
            {**policy, "summary": None, "rounds": [*map(decided, policy["rounds"])]}
        )
        for policy in json.loads(run(*options, "--json=-").stdout)["policies"]
    }


def starts(pods):
    """Return when each job's pods started; the equal members of a gang may swap their roles."""
    return [(pod.gang or pod.name, pod.start_s) for pod in pods]


def overload(random):
    """Return the settings of a workload whose queue keeps growing."""
    rate, duration = random.choice([("1/s", "20s"), ("1/m", "20m")])
    more = random.choice(["", ",priority=choice(0,5)", ",gang=choice(1,2),priority=choice(0,5)"])
    return f"rate={rate},duration=exponential({duration}),cpu=choice(1,3,8){more}"


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(usually(1, nightly=40)))
def test_adding_removing_or_reordering_policies_changes_no_column(seed):
    random = Random(seed)
    workload = (f"--generate={overload(random)}", "--pods=20", "--nodes=2")
    options = (*workload, "--node-size=cpu=8,memory=64Gi", f"--seed={seed}", "--rounds=2")
    some = random.sample(POLICIES, random.randint(1, 3))

    together = columns(*options, *(f"--policy={name}" for name in POLICIES))
    apart = columns(*options, *(f"--policy={name}" for name in some))

    assert apart == {name: together[name] for name in some}
    assert all(column["waiting_s"]["max"] > 0 for column in apart.values())


@pytest.mark.slow
def test_an_executable_changes_no_column_of_a_policy():
    alone = columns(*ONE_NODE)
    beside = columns(*ONE_NODE, "--policy=default", f"--scheduler=other={POLLING}")

    assert beside["default"] == alone["default"]
    assert beside["other"]["queue"] is None


@pytest.mark.slow
@needs_kube_scheduler
def test_kube_scheduler_starts_the_jobs_of_a_queue_in_the_same_order():
    both = columns(*ONE_NODE, "--policy=default", "--scheduler=kube-scheduler")

    waits = [column["waiting_s"]["mean"] for column in both.values()]
    assert waits == pytest.approx([1092, 1092], abs=1)


def held_and_queued(trace):
    """Return the pods of a replay with the backlog, and those of one without it."""
    held, queued = [], []
    for pods, backlog in ((held, True), (queued, False)):
        replay = Policy("default", backlog=backlog).replay(trace)
        replay.meter.on_pod = pods.append
        replay.run()
    return held, queued


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(usually(6, nightly=100)))
def test_pods_start_in_the_same_order_whether_they_wait_in_the_queue_or_in_the_backlog(seed):
    trace = generate(overload(Random(seed)), 25, initial_nodes(NODES[:1]), seed)

    held, queued = held_and_queued(trace)

    assert starts(held) == starts(queued)
    assert any(pod.waiting_s for pod in held)


def jobs_with_gangs(random):
    """Return a table of jobs with priorities; some members of a gang arrive after the others."""
    text, step = "arrival,duration,cpu,priority,gang\n", random.choice([1, 3, 60])
    for job in range(14):
        size, duration = random.choice([1, 1, 2, 3]), random.randint(5, 40) * step
        cores, priority = random.choice([1, 1, 2, 3]), random.choice([0, 5, 9])
        gang = f"g{job}" if size > 1 else ""
        for member in range(size):
            arrival = (job + member * random.choice([0, 0, 2])) * step
            text += f"{arrival},{duration},{cores},{priority},{gang}\n"
    return text


@pytest.mark.slow
@pytest.mark.parametrize("seed", usually([4, 43, 48], nightly=range(300)))
def test_gangs_preempt_and_start_alike_in_the_queue_and_in_the_backlog(tmp_path, seed):
    with load_trace([written(tmp_path, jobs_with_gangs(Random(seed)))], nodes=NODES[:1]) as trace:
        held, queued = held_and_queued(trace)

    assert sorted(starts(held)) == sorted(starts(queued))
    assert any(pod.waiting_s for pod in held)


@pytest.mark.parametrize("backlog", [True, False])
def test_the_retry_after_five_minutes_changes_no_place(tmp_path, backlog):
    policy = Policy("default", backlog=backlog)

    result = replayed(tmp_path, OVERTAKING, nodes=NODES[:1], policy=policy)

    assert result["waiting_s"]["mean"] == (0 + 675 + 3400 + 293) / 4


@pytest.mark.parametrize("backlog", [True, False])
@pytest.mark.parametrize(
    ("seconds", "order"), [(3, ["young", "old"]), (30, ["old", "young"])], ids=["dense", "sparse"]
)
def test_a_young_pod_overtakes_only_while_the_others_back_off(tmp_path, backlog, seconds, order):
    ending = "".join(f"short{number},0,{seconds * number},1\n" for number in range(1, 8))
    text = f"name,arrival,duration,cpu\n{ending}old,1,50,8\nyoung,{6 * seconds + 1},50,8\n"
    pods = []

    with load_trace([written(tmp_path, text)], nodes=NODES[:1]) as trace:
        replay = Policy("default", backlog=backlog).replay(trace)
        replay.meter.on_pod = pods.append
        replay.run()

    assert [pod.name for pod in pods[-2:]] == order


@pytest.mark.slow
@needs_kube_scheduler
@pytest.mark.parametrize("seed", range(usually(1, nightly=5)))
def test_kube_scheduler_gives_the_same_waits_while_its_backoff_reorders_a_queue(seed):
    workload = "--generate=rate=1/s,duration=exponential(20s),memory=0,cpu=choice(1:4,2:2,4,8)"
    options = (workload, *ONE_NODE[1:], "--pods=40", f"--seed={seed}", "--kubernetes=1.34")

    ours, theirs = columns(*options, "--policy=default", "--scheduler=kube-scheduler").values()

    assert ours["waiting_s"]["mean"] > 10
    assert ours["waiting_s"]["mean"] == pytest.approx(theirs["waiting_s"]["mean"], abs=0.01)


class Indifferent(QueueSortPlugin):
    """Gives all pods the same key."""

    name = "Indifferent"

    def sort_key(self, _queued, /):
        return ()


@pytest.mark.parametrize("backlog", [True, False])
def test_pods_that_a_plugin_does_not_tell_apart_start_in_the_order_of_arrival(tmp_path, backlog):
    policy = Policy("own", Settings(plugins=(Indifferent,)), backlog=backlog)
    text = "arrival,duration,cpu\n0,10,8\n1,100,8\n10,1,8\n"

    result = replayed(tmp_path, text, nodes=NODES[:1], policy=policy)

    assert result["waiting_s"]["max"] == 100
    assert result["queue"] == {"sort": "Indifferent", "retries": "backoff"}


def test_the_output_names_the_rule_of_the_queue():
    result = run(*ONE_NODE, "--policy=default", "--policy=bin-packing")

    assert (
        "Waiting pods were tried whenever they might fit, in the order of backoff, priority and "
        "last attempt: default, bin-packing."
    ) in " ".join(result.stdout.split())
