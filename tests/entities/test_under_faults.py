"""The histories of entities are linearizable under any faults, and not without the safeguards."""

from contextlib import contextmanager
from functools import partial

import attrs
import pytest
from hypothesis import Phase, given, settings

from kactors.actors import Actor, World
from kactors.checking.object_models import AppendStore, Call
from kactors.checking.operation import Operation
from kactors.entities import ClusterUnavailable, EntityClient, EntityFailed, OutcomeUnknown
from kactors.faults import (
    At,
    Clog,
    FaultPlan,
    For,
    Isolate,
    LoseDisk,
    Loss,
    SlowDisk,
)
from kactors.replication import ReplicaConfig, SnapshotPolicy
from kactors.runtime import open_nursery, sleep
from kactors.testing import KINDS, check, fault_plans, seeds, sweep
from kactors.testing.mutants import Edit, edited
from tests.entities.notebooks import (
    HOSTS,
    MEMBERS,
    Append,
    Erase,
    Missing,
    Notebook,
    Read,
    Schedule,
    deploy,
)
from tests.seeds import usually

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("faults_may_miss")]

SECONDS = 10
IDS = ("1", "2", "3")
#: Its host is not in the Raft group, so all its calls of the store cross the network.
OUTSIDER = "2"
#: Both change the state, and then raise a declared or another error.
POISON = (Erase("nothing"), Append("poison", seconds=-1))
SMALL = {
    "idle_seconds": 3,
    "active_max": 2,
    "replicas": ReplicaConfig(snapshots=SnapshotPolicy(entries=30)),
}


class History:
    """The operations of all clients, in the world's true time."""

    def __init__(self, world):
        self.world, self.operations = world, []

    async def perform(self, client, entity_id, text=None, seconds=0.0):
        """Append a text or read; a request that never returns stays in the history."""
        position, now = len(self.operations), lambda: round(self.world.time * 1e9)
        action = Call("get", key=entity_id) if text is None else Call("append", text, entity_id)
        begun = Operation(client=str(position), action=action, call_ns=now(), return_ns=None)
        self.operations.append(begun)
        request = Read() if text is None else Append(text, seconds)
        try:
            result = await client.ref(Notebook, entity_id).request(request)
        except ClusterUnavailable:
            self.operations[position] = attrs.evolve(begun, return_ns=now(), error="unavailable")
        except OutcomeUnknown:
            pass
        else:
            self.operations[position] = ended = attrs.evolve(begun, return_ns=now(), result=result)
            # The answer to an append is also a read.
            self.operations.append(attrs.evolve(ended, action=Call("get", key=entity_id)))
            return result
        return None

    async def check(self, system):
        client = EntityClient(system, MEMBERS, timeout=120)
        for entity_id in IDS:
            assert await self.perform(client, entity_id) is not None, "the entities have recovered"
        verdict = check(self.operations, AppendStore())
        assert verdict, f"not linearizable: {verdict.failure}"


class User(Actor):
    """Reads and appends until the faults are over, also after a restart of its host."""

    def __init__(self, history, until):
        self.history, self.until = history, until
        self.client = EntityClient(self, MEMBERS, timeout=6)

    async def on_start(self):
        self.start_soon(self.work)

    async def work(self):
        random, history = self.random("user"), self.history
        while history.world.time < self.until:
            text = f"{self.host.name}{history.world.time:.6f} " if random.chance(0.5) else None
            seconds = random.choice((0.0, 0.3))  # so that faults also begin during a handler
            self.start_soon(history.perform, self.client, random.choice(IDS), text, seconds)
            if random.chance(0.15):
                self.start_soon(self.fail, random.choice(IDS), random.choice(POISON))
            await sleep(random.uniform(0.1, 0.9))

    async def fail(self, entity_id, request):
        with pytest.raises((Missing, EntityFailed, ClusterUnavailable, OutcomeUnknown)):
            await self.client.ref(Notebook, entity_id).request(request)


def survivable(plan):
    """Keep one fault of each kind of which two stop a Raft group for good, or for many minutes."""
    last = {type(fault): fault for fault in plan.faults}
    rare = (LoseDisk, SlowDisk)
    return FaultPlan([f for f in plan.faults if type(f) not in rare or f is last[type(f)]])


PLANS = fault_plans(
    [*HOSTS, "client"], kinds=KINDS, seconds=SECONDS, points=True, min_faults=4
).map(survivable)


def check_plan(seed, plan):
    with World(seed) as world:
        deploy(world, **SMALL)
        client = world.add_host("client")

        async def remind(system):
            alarm = EntityClient(system, MEMBERS).ref(Notebook, "alarm")
            for second in (1, 4, 7):
                await alarm.request(Schedule(str(second), second))

        async def read_alarm(system):
            return await EntityClient(system, MEMBERS).ref(Notebook, "alarm").request(Read())

        world.call("client", remind)
        history = History(world)
        for host in world.hosts.values():
            host.deploy(partial(User, history, world.time + SECONDS), "user")
        world.inject(plan)
        world.run_for(SECONDS + 2)
        world.call(client.name, history.check)
        for host in world.hosts.values():  # a reminder waits for a clock that was set back
            host.machine.clock.jump(max(0, -host.machine.clock.jumped_ns) + 60 * 10**9)
        for _ in range(30):
            if len(rung := world.call("client", read_alarm)) >= 3:
                break
            world.run_for(1)
        assert sorted(rung) == ["1", "4", "7"], "each reminder takes effect once"
        assert not world.given_up


@settings(max_examples=usually(3, nightly=500))
@given(seeds(), PLANS)
def test_histories_are_linearizable_under_all_kinds_of_faults(seed, plan):
    check_plan(seed, plan)


def sweep_two_requests(**options):
    """Sweep an append and a read, beside which a second client uses the same entity."""
    histories = []

    def setup(world):
        deploy(world)
        histories[:] = [History(world)]
        world.run_for(4)

    async def workload(system):
        async def use(text):
            client = EntityClient(system, MEMBERS)
            await histories[0].perform(client, OUTSIDER, text)
            await histories[0].perform(client, OUTSIDER)

        async with open_nursery() as nursery:
            nursery.start_soon(use, "x")
            nursery.start_soon(use, "y")

    async def check_history(system):
        await histories[0].check(system)

    return sweep(setup, workload, check_history, stall=8, settle=1, second_faults=False, **options)


@pytest.mark.nightly
def test_histories_are_linearizable_in_a_complete_sweep():
    result = sweep_two_requests(max_time=3000)
    assert result.faults_tried == result.faults > 100
    assert not result.unchecked


SAFEGUARDS = {
    "the fencing of writes": (
        "replicated_store", "EntityTables._save", "version != ", "False and version != "
    ),
    "the fencing of reads": (
        "commits", "Commits._compare_version", "version == self.version", "True"
    ),
    "deduplication": ("activation", "Activation._deliver", "before.outcome_of(request)", "None"),
}  # fmt: skip


@contextmanager
def without(safeguard):
    module, *edit = SAFEGUARDS[safeguard]
    with edited(Edit(f"kactors.entities.{module}", *edit))():
        yield


#: For each safeguard, the fault of a host that needs it.
NEEDED_BY = {
    "the fencing of writes": lambda host, **when: Clog(host, "*", one_way=True, **when),
    "the fencing of reads": Isolate,
    "deduplication": lambda host, **when: Loss(host, "*", 0.3, **when),
}
#: The first seed that shows the need, where that is a late one. It only shortens the search.
FIRST_SEEDS = {"the fencing of reads": 27}


@pytest.mark.parametrize("safeguard", SAFEGUARDS)
def test_the_check_objects_without_a_safeguard(safeguard):
    first = FIRST_SEEDS.get(safeguard, 0)

    def try_each_host():
        for seed in range(first, first + 40):
            host = HOSTS[seed % len(HOSTS)]
            check_plan(seed, FaultPlan([NEEDED_BY[safeguard](host, start=At(2), end=For(8))]))

    with without(safeguard), pytest.raises(AssertionError, match="not linearizable"):
        try_each_host()


@pytest.mark.nightly
@pytest.mark.parametrize("safeguard", ["the fencing of writes", "deduplication"])
def test_the_sweep_objects_without_a_safeguard(safeguard):
    with without(safeguard), pytest.raises(AssertionError, match="not linearizable"):
        sweep_two_requests(max_time=3000)


@pytest.mark.nightly
@pytest.mark.parametrize("safeguard", SAFEGUARDS)
@pytest.mark.filterwarnings("ignore::kactors.faults.UntestedWarning")  # the bug ends it early
def test_random_plans_object_without_a_safeguard(safeguard):
    @settings(
        max_examples=500, phases=[Phase.generate], derandomize=True, report_multiple_bugs=False
    )
    @given(seeds(), PLANS)
    def search(seed, plan):
        check_plan(seed, plan)

    # A stale read may also be that of the reminders' entity, which is not in the history.
    objection = "not linearizable" + "|effect once" * (safeguard == "the fencing of reads")
    with without(safeguard), pytest.raises(AssertionError, match=objection):
        search()
