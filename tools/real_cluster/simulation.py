"""Runs a scenario in the simulation, and records the same timeline as on a real cluster."""

import time
from contextlib import suppress
from functools import partial
from typing import Final
from unittest.mock import patch

import attrs

from kactors.api.errors import ApiError
from kactors.client.errors import ClientError
from kactors.cluster.addresses import ADMIN_HOST
from kactors.runtime import move_on_after, sleep
from kactors.scenario import Scenario
from kactors.scenario.detail import at_needed_detail, with_detail
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.runner.run import Options, prepare, resume
from kactors.scenario.runner.run_environment import RunEnvironment
from tools.real_cluster.administrator import REQUEST_TIMEOUT_S
from tools.real_cluster.scenarios import follows_wall_clock
from tools.real_cluster.timeline import (
    API,
    API_PERIOD_S,
    API_TIMEOUT_S,
    RESOURCES,
    Call,
    Row,
    Timeline,
)

#: The real cluster is at rest when a scenario begins, with all images in the status of its nodes.
_SETTLING_S: Final = 12
#: The time that kubectl needs to start. It decides races of a step with a fault of the same second.
_KUBECTL_S: Final = 0.25


# Real nodes all have the image. Simulated ones get it with a pod, so it must not attract others.
@patch("kactors.node.runtime.images.image_bytes", lambda *_: 1)
def simulate(scenario: Scenario, seed: int, detail: str) -> list[Row]:
    """Return the timeline of a run. Seeds of different tens start different clusters."""
    timeline, began = Timeline(), time.process_time()
    scenario = at_needed_detail(with_detail(scenario, detail).drawn(seed))
    script = [attrs.evolve(step, at_s=step.at_s + _KUBECTL_S) for step in scenario.script]
    scenario = attrs.evolve(scenario, script=script)
    options = Options(
        oracles=(), each_second=lambda run: run.is_up and run.clock.now_s >= scenario.chaos_s
    )

    def record(change: Change) -> None:
        if change.resource in RESOURCES and (obj := change.after or change.before):
            timeline.change(change.at_ns / 1e9, change.resource, obj, gone=change.after is None)

    with prepare(scenario, seed, options) as run:
        run.truth.on_change.append(record)
        run.come_up()
        assert run.is_up, run.violations
        run.world.run_for(_SETTLING_S + seed / 9)  # so that faults meet periodic loops in any phase
        if follows_wall_clock(scenario):
            run.world.run_for(-run.world.time % 60)
        run.clock.begin()
        zero, calls = run.world.time, _keep_reading(run)
        kubectl = partial(run.cluster.client, timeout=REQUEST_TIMEOUT_S)
        with patch.object(run.cluster, "client", kubectl):
            outcome = resume(run, scenario, seed)
        assert not outcome.violations, outcome.violations
        for step in outcome.timeline.steps:
            if step.done:
                name = f"{step.summary} at {step.begun_s - _KUBECTL_S:g} s"
                timeline.note(zero + step.ended_s, "step", step=name)
        calls += [
            (service, call.source, call.began_s, call.outcome.value)
            for service, traffic in run.traffic.items()
            for call in traffic.latest
        ]
    header = {
        "scenario": scenario.name,
        "seconds": scenario.chaos_s,
        "seed": seed,
        "detail": scenario.topology.detail,
        "cpu_seconds": round(time.process_time() - began, 1),
    }
    return timeline.rows(header, zero, calls)


def _keep_reading(run: RunEnvironment) -> list[Call]:
    """Start the administrator's reads; return the list to which they are added."""
    machine, calls = run.world.hosts[ADMIN_HOST].machine, list[Call]()
    namespaces = run.cluster.client(timeout=API_TIMEOUT_S).resource("namespaces")

    async def read() -> None:
        began, outcome = run.world.time, "failed"
        with suppress(ApiError, ClientError), move_on_after(API_TIMEOUT_S):
            await namespaces.get("default")
            outcome = "served"
        calls.append((API, "admin", began, outcome))

    async def keep_reading() -> None:
        while True:
            machine.spawn(read, name="read")
            await sleep(API_PERIOD_S)

    machine.spawn(keep_reading, name="reads")
    return calls
