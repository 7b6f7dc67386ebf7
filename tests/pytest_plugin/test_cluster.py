"""The methods of the fixture's cluster, without random faults."""

import asyncio
import threading  # noqa: TID251 - for a program under test
from pathlib import Path
from unittest.mock import Mock

import pytest

from kactors.api.errors import Invalid, NotFound
from kactors.client import Controller
from kactors.cluster.custom_controllers import CustomController
from kactors.faults import For, Pause, Sent, When
from kactors.forks.forked_process import in_copy
from kactors.operators.scripted import prepared
from kactors.operators.scripted.cluster import Cluster, Violated
from kactors.operators.scripted.options import Options
from kactors.operators.scripted.schedule import Replay
from kactors.operators.services import Redis
from kactors.runtime.clock import NANOSECONDS
from kactors.scenario import Always, Eventually, Gone, Logged, Ready, deployment
from kactors.scenario.oracle import Oracle
from kactors.scenario.oracles import ORACLES
from kactors.transport.link import LinkRule

pytestmark = pytest.mark.slow

SETTINGS = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}}


@pytest.fixture(scope="module")
def run():
    """Return a function that calls another with a new cluster, and returns its result."""
    options = Options(storm=None, nodes=1, oracles=ORACLES)
    environment = prepared.environment_for(options)
    yield lambda story: in_copy(
        lambda: story(Cluster(environment, options, Replay(0, ()), Path(__file__)))
    )
    prepared.close()


def error_of(kind, function, *arguments):
    try:
        function(*arguments)
    except kind as error:
        return str(error)
    return ""


@pytest.mark.parametrize("step", [0.1, 0.9, 1, 1.9])
def test_there_is_one_check_a_second_however_long_the_steps_are(run, step):
    def story(cluster):
        samples = cluster._environment.timeline.samples
        before = len(samples)
        for _ in range(10):
            cluster.run_for(step)
        return len(samples) - before

    assert run(story) == round(10 * step)


def test_goals_are_checked_even_if_the_steps_are_short(run):
    def story(cluster):
        cluster.require(Always("no settings", Gone("configmaps", "settings", "default")))
        cluster.apply(SETTINGS)
        return error_of(Violated, lambda: [cluster.run_for(0.5) for _ in range(4)])

    assert "settings" in run(story)


def test_a_refused_update_shows_neither_the_old_nor_the_new_password(run):
    def pod(password):
        container = {"name": "c", "image": "web", "env": [{"name": "PASSWORD", "value": password}]}
        return {**SETTINGS, "kind": "Pod", "spec": {"containers": [container]}}

    def story(cluster):
        cluster.apply(pod("hunter1"))
        return error_of(Invalid, cluster.apply, pod("hunter2"))

    text = run(story)

    assert "<redacted" in text
    assert "hunter" not in text


def test_options_apply_to_a_custom_controller_too(run):
    class Idle(Controller):
        def setup(self):
            self.reconciles("configmaps")

        async def reconcile(self, key):
            pass

    assert len(run(lambda cluster: cluster.run_controller(CustomController(Idle), replicas=2))) == 2


def test_a_deletion_succeeds_although_its_answers_are_lost_for_long(run):
    def story(cluster):
        cluster.apply(SETTINGS)
        world = cluster.simulated.world
        rules, kernel = world.network.rules, world.simulation.kernel
        rules.set("answers", ["m1", "m2", "m3"], "admin", LinkRule(cut=True))
        kernel.call_at(kernel.now_ns + 100 * NANOSECONDS, rules.clear, "answers")
        return [error_of(NotFound, cluster.delete, "configmaps", "settings") for _ in range(2)]

    assert run(story) == ["", 'configmaps "settings" not found']


def test_a_goal_that_is_open_when_the_test_returns_is_decided(run):
    def story(cluster):
        cluster.apply(SETTINGS, deployment("web", 1))
        gone = Eventually("gone", Gone("configmaps", "settings", "default"), within=20)
        cluster.require(Eventually("up", Ready("web"), within=15), gone)
        return error_of(Violated, cluster.finish), error_of(Violated, cluster.finish)

    first, second = run(story)

    assert first.startswith("gone: not within 20 s")
    assert not second, "a violation that the test has caught is not raised again"


def test_a_goal_begins_when_it_is_required(run):
    def story(cluster):
        cluster.run_for(20)
        cluster.apply(deployment("web", 1))
        cluster.require(Eventually("up", Ready("web"), within=15))
        cluster.settle()
        cluster.finish()
        return cluster.coverage().goals_judged

    assert run(story) == 1


def test_a_goal_sees_the_lines_that_were_logged_before_it_was_required(run):
    def story(cluster):
        cluster.run_program(lambda: print("ready"), name="once", restart_after=None)  # noqa: T201
        cluster.run_for(5)
        cluster.require(Eventually("said", Logged("once", "ready"), within=3))
        return error_of(Violated, cluster.settle)

    assert not run(story)


class Last(Oracle):
    """Objects at the end."""

    name = "last"

    def finish(self, *, converged):
        self.object_to("the end", f"{converged=}")


@pytest.mark.parametrize(("seconds", "converged"), [(0, True), (1, False)])
def test_oracles_judge_the_end_of_a_test(run, seconds, converged):
    def story(cluster):
        cluster._environment.watch(Last)
        cluster.settle()
        cluster.run_for(seconds)
        return error_of(Violated, cluster.finish)

    assert run(story) == f"{converged=}"


def test_the_history_has_objects_that_are_signs_of_life_too(run):
    def story(cluster):
        cluster.run_for(12)
        return len(cluster.history("leases"))

    assert run(story)


def test_a_custom_resource_may_have_the_plural_of_another_kind(run):
    names = {"plural": "jobs", "kind": "Job", "shortNames": ["vcjob"]}
    schema = {"openAPIV3Schema": {"type": "object"}}
    versions = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
    definition = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "jobs.volcano.sh"},
        "spec": {"group": "volcano.sh", "scope": "Cluster", "names": names, "versions": versions},
    }

    def story(cluster):
        cluster.apply(definition, {**SETTINGS, "apiVersion": "volcano.sh/v1", "kind": "Job"})
        counts = [cluster.count(word) for word in ("jobs.volcano.sh", "vcjob", "jobs")]
        cluster.delete("vcjob", "settings")
        return counts, cluster.count("vcjob")

    assert run(story) == ([1, 1, 0], 0)


def test_services_and_named_images_may_be_beside_the_test(run, tmp_path):
    (tmp_path / "server.py").touch()
    (tmp_path / "db.tar").touch()

    def story(cluster):
        cluster._folder, images = tmp_path, []
        cluster.simulated.add_images = images.extend
        cluster.images("db.tar", "db:1=db.tar", "db:2=other.tar")
        cluster.run_service("python server.py", name="db")
        return images

    assert run(story) == [f"{tmp_path}/db.tar", f"db:1={tmp_path}/db.tar", "db:2=other.tar"]


def test_a_trigger_with_fields_passes_over_the_segments_of_connections(run):
    async def connect():
        await asyncio.sleep(1)
        reader, _ = await asyncio.open_connection("redis", 6379)
        await reader.read()

    def story(cluster):
        cluster.inject(Pause("m1", start=When(Sent(where={"verb": "none"})), end=For(1)))
        cluster.run_service(Redis(), name="redis")
        program = cluster.run_program(connect)
        return error_of(Violated, cluster.run_for, 3) or program.exits

    assert not run(story)


def test_an_assertion_counts_that_fails_while_the_last_goals_are_decided(run):
    async def main():
        await asyncio.sleep(2)
        raise AssertionError

    def story(cluster):
        cluster.run_program(main)
        cluster.require(Eventually("late", Gone("configmaps", "settings", "default"), after=4))
        return error_of(AssertionError, cluster.finish)

    assert "nobody has handled AssertionError" in run(story)


def test_an_error_of_a_task_that_nobody_awaits_fails_the_run(run):
    async def look_up():
        raise KeyError("order")

    async def main():
        task = asyncio.create_task(look_up())
        await asyncio.wait([task])

    def story(cluster):
        cluster.run_program(main)
        cluster.run_for(1)
        return error_of(AssertionError, cluster.finish)

    assert "nobody has handled KeyError" in run(story)


def test_an_annotation_that_quotes_a_spec_is_no_handler_of_kopf(run):
    def story(cluster):
        annotations = {"last-handled": '{"spec": {"retries": 3, "state": "started"}}'}
        cluster.apply({**SETTINGS, "metadata": {"name": "settings", "annotations": annotations}})
        return error_of(AssertionError, cluster.settle, 10)

    assert not run(story)


async def watch():
    await asyncio.sleep(20)
    yield


async def sleeps_in_a_generator():
    async for _ in watch():
        pass


async def takes_one_item():
    await anext(watch(), None)


async def queues_for_later():
    queue = asyncio.Queue()
    asyncio.get_running_loop().call_later(20, queue.put_nowait, "key")
    await queue.get()


async def waits_for_an_event():
    await asyncio.to_thread(threading.Event().wait, 20)


@pytest.mark.parametrize(
    "delay", [sleeps_in_a_generator, takes_one_item, queues_for_later, waits_for_an_event]
)
def test_settling_waits_for_each_kind_of_delay(run, delay):
    def story(cluster):
        done = []

        async def main():
            done.append(await delay())
            await asyncio.Event().wait()

        cluster.run_program(main)
        cluster.settle()
        return done

    assert run(story)


def test_no_time_passes_for_a_deadline_that_is_just_over():
    cluster = Mock()
    Cluster.run_for(cluster, -0.001)
    cluster._advance.assert_not_called()
