"""The cores and the memory of a simulated machine."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.runtime import current_time, move_on_after, sleep
from kactors.runtime.sim import Simulation
from kactors.runtime.sim.hardware import SimHardware


class Machine:
    """A host with limits, on which jobs are started; ``ends`` has the times at which they end."""

    def __init__(self, simulation: Simulation, **size: float) -> None:
        self.simulation = simulation
        self.host = simulation.add_host("m")
        self.killed: list[str] = []
        self.hardware = SimHardware(self.host, lambda name, _: self.killed.append(name), **size)
        self.ends: dict[object, float] = {}

    def job(self, key, seconds, *, at=0.0, process="api", timeout=1e6) -> None:
        if not self.hardware.process(process).limited:
            self.hardware.start_process(process)

        async def run() -> None:
            await sleep(at)
            with move_on_after(timeout):
                await self.hardware.process(process).work(seconds, "test")
                self.ends[key] = current_time()

        self.host.spawn(run)

    def run(self) -> dict[object, float]:
        self.simulation.run_until_quiescent()
        return self.ends


@pytest.fixture
def simulation():
    with Simulation() as simulation:
        yield simulation


@pytest.mark.parametrize(
    ("size", "seconds"), [({"cores": 8}, 1), ({"cores": 0.5}, 2), ({"cores": 1, "speed": 4}, 0.25)]
)
def test_a_job_uses_one_core_at_most(simulation, size, seconds) -> None:
    machine = Machine(simulation, **size)
    machine.job("list", 1.0)

    assert machine.run() == {"list": pytest.approx(seconds)}


def test_short_work_on_a_free_core_needs_no_event(simulation) -> None:
    process = Machine(simulation, cores=2).hardware.start_process("api")
    before = simulation.kernel.work_done()

    assert process.try_work(0.002, "test")
    assert not process.try_work(0.02, "test")
    assert simulation.kernel.work_done() == before


def test_short_work_adds_up_until_it_has_to_wait(simulation) -> None:
    process = Machine(simulation, cores=1).hardware.start_process("api")

    assert 3 <= sum(process.try_work(0.002, "test") for _ in range(1000)) <= 10


def test_a_short_job_waits_one_time_slice_for_each_long_one(simulation) -> None:
    machine = Machine(simulation, cores=2)
    for number in range(100):
        machine.job(number, 1.0)
    machine.job("lease", 0.001, at=5)

    ends = machine.run()

    assert ends.pop("lease") - 5 == pytest.approx(99 * 0.01 / 2 + 0.001 * 101 / 2, rel=0.01)
    assert min(ends.values()) > 49


def test_a_process_with_many_jobs_does_not_starve_another(simulation) -> None:
    machine = Machine(simulation, cores=2)
    for number in range(100):
        machine.job(number, 1.0)
    machine.job("etcd", 1.0, at=5, process="etcd")

    assert machine.run()["etcd"] == pytest.approx(6)


def test_a_cancelled_job_leaves_its_share_to_the_others(simulation) -> None:
    machine = Machine(simulation, cores=1)
    machine.job("patient", 2.0)
    machine.job("impatient", 100.0, at=0.5, timeout=1.01)

    assert machine.run() == {"patient": pytest.approx(2.5)}


@settings(max_examples=40, deadline=None, derandomize=True)
@given(
    cores=st.sampled_from([0.3, 1, 2, 5]),
    jobs=st.lists(
        st.tuples(st.floats(0, 2), st.floats(0.01, 1), st.sampled_from("abc")), max_size=20
    ),
)
def test_every_job_receives_its_time_and_no_core_works_twice(cores, jobs) -> None:
    with Simulation() as simulation:
        machine = Machine(simulation, cores=cores)
        for number, (at, seconds, process) in enumerate(jobs):
            machine.job(number, seconds, at=at, process=process)
        ends = machine.run()

    assert machine.hardware.busy_s == pytest.approx(sum(seconds for _, seconds, _ in jobs))
    for number, (at, seconds, _) in enumerate(jobs):
        assert ends[number] >= at + seconds / min(1, cores) - 1e-6
        done = sum(job[1] for other, job in enumerate(jobs) if ends[other] <= ends[number])
        assert done <= ends[number] * cores + 1e-6


def test_the_largest_process_is_killed_whichever_allocates(simulation) -> None:
    machine = Machine(simulation, cores=1, memory_bytes=100)
    hardware = machine.hardware
    api, etcd = hardware.start_process("api"), hardware.start_process("etcd")
    api.resize(10, "caches")
    api.allocate(60, "lists")
    etcd.resize(30, "database")
    assert machine.killed == []

    etcd.allocate(1, "database")
    api.allocate(-60, "lists")

    assert (machine.killed, hardware.kills[0].purpose, hardware.used_bytes) == (
        ["api"],
        "lists",
        31,
    )
    assert hardware.start_process("api").recent_kills == 1


def test_a_crash_frees_the_cores_and_the_memory(simulation) -> None:
    machine = Machine(simulation, cores=1, memory_bytes=100)
    machine.job("before", 100.0)
    machine.hardware.process("api").resize(90, "caches")
    simulation.run_for(1)

    machine.host.restart()
    machine.job("after", 1.0)

    assert machine.run() == {"after": pytest.approx(2)}
    assert machine.hardware.used_bytes == 0


def test_freeing_too_much_memory_gives_no_credit(simulation):
    machine = Machine(simulation, cores=1, memory_bytes=100)
    process = machine.hardware.start_process("api")

    process.allocate(-50, "cache")
    process.allocate(120, "cache")

    assert machine.killed == ["api"]
