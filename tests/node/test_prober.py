"""Probes of one pod: who is asked, when, and what is made of the answers."""

from typing import Any

import pytest

from kactors.node.errors import ProbeErrored
from kactors.node.pods.containers import PodRuntime
from kactors.node.pods.probes import ProbeResult
from kactors.node.prober import Prober
from kactors.node.runtime.cri import ProbeKind
from kactors.node.runtime.simulated import SimulatedRuntime
from kactors.node.timings import Ticker
from kactors.runtime import current_host, current_time, open_nursery, sleep
from kactors.runtime.sim import run
from tests.node.objects import container, pod

EVERY_FIVE = {"periodSeconds": 5, "failureThreshold": 2}


class Story:
    """A pod with one container that runs, and its prober."""

    def __init__(self, nursery: Any, relists: Ticker | None = None, **probes: Any) -> None:
        self._start_soon = nursery.start_soon
        self.runtime = SimulatedRuntime(current_host(), "1.2.3.4")
        self.runtime.set_pod_cidr("10.1.2.0/24")
        self.pod = pod(behaviour={"up-seconds": "7", "hang-seconds": "30"},
                       containers=[container(**probes)])  # fmt: skip
        self.changes: list[float] = []
        self.unhealthy: list[ProbeKind] = []
        self.prober = Prober(
            self.runtime, current_host(), nursery.start_soon,
            lambda: self.changes.append(current_time()),
            lambda _, kind: self.unhealthy.append(kind), relists=relists,
        )  # fmt: skip
        self.id = ""

    async def begin(self) -> None:
        """Run the container, and probe it."""
        sandbox = await self.runtime.run_pod_sandbox(self.pod, 0)
        main = self.pod["spec"]["containers"][0]
        self.id = (await self.runtime.start_container(sandbox.id, self.pod, main, 0, {})).id
        self.follow()

    def follow(self) -> None:
        """Look at what runs."""
        view = PodRuntime.of(self.runtime.sandboxes(), self.runtime.containers())
        self.prober.follow(self.pod, view)

    def restart(self, *, is_ending: bool = False, **options: Any) -> None:
        """Be the prober of a kubelet that has just started."""
        self.prober.stop()
        self.prober = Prober(
            self.runtime, current_host(), self._start_soon, lambda: None, lambda *_: None,
            current_time(), **options,
        )  # fmt: skip
        if is_ending:
            self.prober.end()
        self.follow()

    def result(self, kind: ProbeKind) -> ProbeResult | None:
        """Return what was found."""
        return self.prober.results.get((self.id, kind))


def test_a_startup_probe_holds_up_the_others() -> None:
    """Until it has succeeded once, and then it is asked no more."""

    async def main() -> None:
        async with open_nursery() as nursery:
            story = Story(nursery, startupProbe={"periodSeconds": 2, "failureThreshold": 9},
                          livenessProbe=EVERY_FIVE, readinessProbe=EVERY_FIVE)  # fmt: skip
            await story.begin()
            await sleep(6)
            assert story.result(ProbeKind.STARTUP) is ProbeResult.UNKNOWN
            assert set(story.unhealthy) == {ProbeKind.STARTUP}
            await sleep(3)
            assert story.result(ProbeKind.STARTUP) is ProbeResult.SUCCESS
            await sleep(5)
            assert story.result(ProbeKind.READINESS) is ProbeResult.SUCCESS
            assert len(story.changes) == 2, "liveness began as a success"
            await sleep(30)
            assert story.result(ProbeKind.LIVENESS) is ProbeResult.FAILURE
            assert story.result(ProbeKind.STARTUP) is ProbeResult.SUCCESS
            story.prober.stop()

    run(main)


def test_a_failed_container_is_left_alone_and_a_started_one_is_asked_at_once() -> None:
    """It is about to be killed; a probe of readiness does not wait for the rest of its period."""

    async def main() -> None:
        async with open_nursery() as nursery:
            slow = {"periodSeconds": 60}
            story = Story(nursery, startupProbe={"periodSeconds": 2, "failureThreshold": 9},
                          readinessProbe=slow, livenessProbe=EVERY_FIVE)  # fmt: skip
            await story.begin()
            await sleep(9)
            assert story.result(ProbeKind.READINESS) is ProbeResult.SUCCESS
            story.unhealthy.clear()
            await sleep(100)
            assert story.unhealthy.count(ProbeKind.LIVENESS) == 2
            assert story.result(ProbeKind.LIVENESS) is ProbeResult.FAILURE
            story.prober.stop()

    run(main)


@pytest.mark.parametrize(
    ("ran", "ready", "started", "found"),
    [
        (20, "True", True, (ProbeResult.SUCCESS, ProbeResult.SUCCESS)),
        (20, "False", True, (ProbeResult.FAILURE, ProbeResult.SUCCESS)),
        (20, "False", False, (ProbeResult.FAILURE, ProbeResult.UNKNOWN)),
        (5, "True", True, (ProbeResult.FAILURE, ProbeResult.UNKNOWN)),
    ],
)
def test_an_adopted_container_is_what_its_pod_says_until_a_probe_finds_otherwise(
    ran: float, ready: str, started: bool, found: tuple[ProbeResult, ...]
) -> None:
    """It is not taken out of service because its kubelet was away; a new one is probed first."""

    async def main() -> None:
        async with open_nursery() as nursery:
            story = Story(nursery, readinessProbe=EVERY_FIVE, startupProbe=EVERY_FIVE)
            await story.begin()
            await sleep(ran)
            story.pod["status"] = {
                "conditions": [{"type": "Ready", "status": ready}],
                "containerStatuses": [{"name": "main", "started": started}],
            }
            story.restart()
            assert (story.result(ProbeKind.READINESS), story.result(ProbeKind.STARTUP)) == found
            story.prober.stop()

    run(main)


def test_a_pod_that_ends_is_asked_only_whether_it_is_ready() -> None:
    """Nobody restarts what is to stop; what has ended is asked nothing."""

    async def main() -> None:
        async with open_nursery() as nursery:
            story = Story(nursery, livenessProbe=EVERY_FIVE, readinessProbe=EVERY_FIVE)
            await story.begin()
            story.prober.end()
            story.follow()
            assert story.result(ProbeKind.LIVENESS) is None
            assert story.result(ProbeKind.READINESS) is ProbeResult.FAILURE
            story.runtime.kill_container(story.id)
            story.follow()
            assert story.prober.results == {}

    run(main)


def test_an_initial_delay_counts_from_the_start_of_the_container() -> None:
    """The first answer comes after it."""

    async def main() -> None:
        async with open_nursery() as nursery:
            story = Story(nursery, readinessProbe={"initialDelaySeconds": 12})
            await story.begin()
            began = current_time()
            while not story.changes:
                await sleep(0.5)
            assert 21 <= story.changes[0] - began < 21.1
            story.prober.stop()

    run(main)


@pytest.mark.parametrize(
    ("keeps_results", "is_ending", "first", "later"),
    [
        (False, False, ProbeResult.SUCCESS, ProbeResult.FAILURE),
        (False, True, ProbeResult.SUCCESS, ProbeResult.SUCCESS),
        (True, True, ProbeResult.FAILURE, ProbeResult.FAILURE),
    ],
)
def test_an_unready_container_after_a_restart(keeps_results, is_ending, first, later):
    """Up to 1.34 it is ready until it is probed, and a terminating pod is never probed."""

    async def main() -> None:
        async with open_nursery() as nursery:
            story = Story(nursery, readinessProbe=EVERY_FIVE)
            await story.begin()
            await sleep(50)
            story.restart(keeps_results=keeps_results, is_ending=is_ending)
            assert story.result(ProbeKind.READINESS) is first
            await sleep(20)
            assert story.result(ProbeKind.READINESS) is later
            assert bool(story.prober.counts) != is_ending
            story.prober.stop()

    run(main)


@pytest.mark.parametrize(
    ("startup", "started", "ready"),
    [
        ({"periodSeconds": 9}, 9, 9.5),
        ({"periodSeconds": 3}, 9, 9),
        ({"periodSeconds": 3, "initialDelaySeconds": 8}, 9, 9),
        ({"periodSeconds": 3, "initialDelaySeconds": 9}, 9, 9),
    ],
)
def test_startup_probes_count_from_the_mounted_volumes(startup, started, ready):
    """A delay counts from a whole second, and a success at the first turn needs a relist."""

    async def main() -> None:
        async with open_nursery() as nursery:
            await sleep(1.01 - current_host().clock.wall_ns() % 10**9 / 1e9)
            mounted = current_time() + 2
            probes = {"startupProbe": startup, "readinessProbe": {"periodSeconds": 60}}
            story = Story(nursery, Ticker(1, mounted + 0.5), **probes)
            story.follow()
            await sleep(2)
            story.prober.begin()
            await story.begin()
            await sleep(15)
            assert [round(at - mounted, 1) for at in story.changes] == [started, ready]
            story.prober.stop()

    run(main)


def test_an_errored_probe_has_three_tries_in_each_period(monkeypatch: pytest.MonkeyPatch) -> None:
    times: list[int] = []

    async def probe(*_: object) -> bool:
        times.append(round(current_time()))
        await sleep(1)
        if len(times) < 5:
            raise ProbeErrored("the body is broken")
        return True

    async def main() -> None:
        async with open_nursery() as nursery:
            story = Story(nursery, livenessProbe=EVERY_FIVE)
            monkeypatch.setattr(story.runtime, "probe", probe)
            await story.begin()
            await sleep(12)
            assert not story.unhealthy
            story.prober.stop()

    run(main)
    assert [time - times[0] for time in times] == [0, 1, 2, 5, 6, 10]


@pytest.mark.parametrize(("has_just_synced", "ready"), [(False, 21.5), (True, 12.5)])
def test_a_startup_probe_that_finds_the_worker_blocked_can_cause_a_third_sync(
    monkeypatch: pytest.MonkeyPatch, has_just_synced: bool, ready: float
) -> None:
    """That sync triggers the readiness probe after its initial delay."""
    monkeypatch.setattr("kactors.node.prober._THIRD_SYNC_SHARE", 1.0)

    async def main() -> None:
        async with open_nursery() as nursery:
            await sleep(1.01 - current_host().clock.wall_ns() % 10**9 / 1e9)
            mounted = current_time()
            readiness = {"periodSeconds": 10, "initialDelaySeconds": 12}
            probes = {"startupProbe": {"periodSeconds": 10}, "readinessProbe": readiness}
            story = Story(nursery, Ticker(1, mounted + 0.5), **probes)
            story.prober.begin()
            await story.begin()
            await sleep(mounted + 9.6 - current_time())
            if has_just_synced:
                story.follow()
            await sleep(15)
            assert [round(at - mounted, 1) for at in story.changes] == [10, ready]
            story.prober.stop()

    run(main)
