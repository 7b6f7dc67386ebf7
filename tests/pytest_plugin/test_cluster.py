"""The methods of the fixture's cluster, without random faults."""

from pathlib import Path

import pytest

from kactors.api.errors import Invalid, NotFound
from kactors.client import Controller
from kactors.cluster.custom_controllers import CustomController
from kactors.forks.forked_process import in_copy
from kactors.operators.scripted import prepared
from kactors.operators.scripted.cluster import Cluster, Violated
from kactors.operators.scripted.options import Options
from kactors.operators.scripted.schedule import Replay
from kactors.runtime.clock import NANOSECONDS
from kactors.scenario import Always, Gone
from kactors.transport.link import LinkRule

pytestmark = pytest.mark.slow

SETTINGS = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}}


@pytest.fixture(scope="module")
def run():
    """Return a function that calls another with a new cluster, and returns its result."""
    options = Options(storm=None, nodes=1)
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
