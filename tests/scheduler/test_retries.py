"""The next attempts of rejected and gated pods."""

import pytest

from kactors.api.objects import replaced
from kactors.scheduler.config import DEFAULT_PLUGINS, PluginChoice, Profile, SchedulerConfig
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.framework.cluster_event import (
    Action,
    ClusterEvent,
    EventResource,
    PluginEvent,
)
from kactors.scheduler.framework.plugin import (
    Code,
    FilterPlugin,
    PermitPlugin,
    PreBindPlugin,
    ReservePlugin,
    Status,
    Wait,
)
from kactors.scheduler.plugins.registry import default_registry
from tests.scheduler.making import node, pod
from tests.scheduler.test_gangs import all_attempts

SECOND = 1_000_000_000
REFUSED = Status(Code.UNSCHEDULABLE, ("refused",))


class Annotated(FilterPlugin):
    """Accepts only nodes with annotations."""

    name = "Annotated"

    def filter(self, state, pod, node, /):
        return None if node.known.node["metadata"].get("annotations") else REFUSED


class Subscribed(Annotated):
    """Waits only for updates of nodes."""

    def events_to_register(self):
        return (PluginEvent(ClusterEvent(EventResource.NODE, Action.UPDATE)),)


class Quota(ReservePlugin):
    """Refuses every reservation, and waits for deleted pods."""

    name = "Quota"

    def reserve(self, state, pod, node, /):
        return REFUSED

    def unreserve(self, state, pod, node, /):
        pass

    def events_to_register(self):
        return (PluginEvent(ClusterEvent(EventResource.POD, Action.DELETE)),)


class Delaying(PermitPlugin):
    """Lets every pod time out, and waits for deleted pods."""

    name = "Delaying"
    events_to_register = Quota.events_to_register

    def permit(self, state, pod, node, /):
        return Wait(SECOND)


class Unprepared(PreBindPlugin):
    """Rejects every pod at PreBind."""

    name = "Unprepared"

    def pre_bind(self, state, pod, node, /):
        return REFUSED


def with_pod(plugin, vector=False):
    """Return a scheduler with a further plugin, a node and a pending pod."""
    registry = {**default_registry(), plugin.name: lambda _args, _handle: plugin()}
    profile = Profile(multi_point=(*DEFAULT_PLUGINS, PluginChoice(plugin.name)))
    core = SchedulerCore(SchedulerConfig(profiles=(profile,)), registry=registry, vector=vector)
    core.node_changed(None, node("n"), 0)
    core.pod_changed(None, pod("p"), 0)
    return core


@pytest.mark.parametrize("vector", [False, True])
@pytest.mark.parametrize("plugin", [Annotated, Subscribed])
def test_a_new_annotation_of_a_node_wakes_the_pods_that_a_custom_filter_rejected(plugin, vector):
    core = with_pod(plugin, vector)
    assert core.schedule_one(0).binding is None

    core.node_changed(node("n"), replaced(node("n"), {"load": "low"}, "metadata", "annotations"), 0)

    assert core.schedule_one(5 * SECOND).binding is not None


def test_a_refused_reservation_is_no_deletion_of_a_pod():
    assert len(all_attempts(with_pod(Quota))) == 1


def test_a_pod_that_times_out_at_permit_does_not_wake_itself():
    core = with_pod(Delaying)
    core.schedule_one(0)

    assert core.cycles.expire(SECOND)
    assert core.schedule_one(5 * SECOND) is None


def test_a_pod_that_is_rejected_at_pre_bind_is_retried_after_a_backoff():
    core = with_pod(Unprepared)

    assert [len(all_attempts(core, at * SECOND)) for at in (0, 0, 2)] == [1, 0, 1]


def test_a_preempting_pod_whose_victim_never_ends_is_retried_after_five_minutes():
    core = SchedulerCore(vector=False)
    core.node_changed(None, node("n"), 0)
    victim = pod("victim", cpu="4", node_name="n")
    core.pod_changed(None, victim, 0)
    core.pod_changed(None, pod("vip", cpu="4", priority=10), 0)
    assert core.schedule_one(0).binding is None
    core.node_changed(None, node("m"), 0)
    terminating = replaced(victim, "2026-01-01T00:00:00Z", "metadata", "deletionTimestamp")
    core.pod_changed(victim, terminating, 0)

    assert all(core.schedule_one(at * SECOND) is None for at in range(0, 330, 30))
    assert core.schedule_one(330 * SECOND).binding.pod.node_name == "m"
