"""Users' plugins leave the built-in ones on the vector path, and change no decision."""

import zlib

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.scheduler.config import (
    DEFAULT_PLUGINS,
    PluginChoice,
    PointChoice,
    Profile,
    SchedulerConfig,
)
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.errors import ConfigurationError, CycleError
from kactors.scheduler.framework.plugin import (
    Code,
    FilterPlugin,
    NodeRestriction,
    PreFilterPlugin,
    PreScorePlugin,
    QueueSortPlugin,
    ReservePlugin,
    ScorePlugin,
    Status,
)
from kactors.scheduler.plugins.node_ports import NodePorts
from kactors.scheduler.plugins.registry import default_registry
from kactors.scheduler.vector.plugin import VectorFilterPlugin, VectorScorePlugin
from tests.scheduler import making
from tests.scheduler.vector.twins import ALL_STEPS, Twins
from tests.seeds import usually


def scatter(*names):
    return zlib.crc32("/".join(names).encode())


class Scattered(PreScorePlugin, ScorePlugin):
    """Prepares, skips some pods, and normalizes."""

    name = "Scattered"

    def pre_score(self, state, pod, nodes, /):
        state.write(self.name, len(nodes))
        return Status(Code.SKIP) if scatter(pod.name) % 5 == 0 else None

    def score(self, state, pod, node, /):
        return scatter(pod.name, node.name) % 1000 + state.read(self.name, int)

    def normalize_scores(self, _state, _pod, _nodes, scores, /):
        return [100 * score // max(scores) for score in scores]


class FewPods(FilterPlugin):
    """Depends on the pods of a node, so victims and nominated pods matter."""

    name = "FewPods"

    def filter(self, _state, _pod, node, /):
        full = len(node.pods) >= scatter(node.name) % 3
        return Status(Code.UNSCHEDULABLE, ("crowded",)) if full else None


class Picky(PreFilterPlugin, FilterPlugin):
    """Gives every kind of answer at PreFilter."""

    name = "Picky"

    def pre_filter(self, state, pod, nodes, /):
        state.write(self.name, pod.name)
        restriction = NodeRestriction(frozenset(node.name for node in nodes[::2]))
        refusal = Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE, ("never",))
        return {0: Status(Code.SKIP), 1: restriction, 2: refusal}.get(scatter(pod.name) % 12)

    def filter(self, state, _pod, node, /):
        disliked = scatter(state.read(self.name, str), node.name) % 3 == 0
        return Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE, (node.name,)) if disliked else None


class Arrays(VectorFilterPlugin, VectorScorePlugin):
    """Filters and scores in the vector form."""

    name = "Arrays"

    def filter_nodes(self, _state, _pod, nodes, /):
        return (nodes.requested("pods") < 2) & (nodes.label("disk") != "hdd")

    def score_nodes(self, _state, _pod, nodes, /):
        spare = nodes.free("cpu") / np.maximum(nodes.allocatable("cpu"), 1)
        return 90 * spare.clip(0, 1) + nodes.free("example.com/gpu").clip(0, 10)


class Ranked(VectorScorePlugin):
    """A vector form whose scores need normalization."""

    name = "Ranked"

    def score_nodes(self, _state, _pod, nodes, /):
        return nodes.requested("memory") + nodes.free("ephemeral-storage")

    def normalize_scores(self, _state, _pod, nodes, scores, /):
        assert len(nodes) == len(scores)
        return [sorted(scores).index(score) % 101 for score in scores]


PLUGINS = (Scattered, FewPods, Picky, Arrays, Ranked)


def twins_with(plugins, seed=0, nodes=12, *, first=False, storage=False):
    choices = [PluginChoice(plugin.name, 3) for plugin in plugins]
    filters = tuple(PluginChoice(kind.name) for kind in plugins if issubclass(kind, FilterPlugin))
    profile = Profile(
        multi_point=(*DEFAULT_PLUGINS, *choices),
        points={"filter": PointChoice(enabled=filters)} if first else {},
    )
    own = {plugin.name: lambda _args, _handle, plugin=plugin: plugin() for plugin in plugins}
    registry = {**default_registry(), **own}
    return Twins(seed, nodes=nodes, profile=profile, registry=registry, storage=storage)


@pytest.mark.slow
@settings(max_examples=usually(15, nightly=30), deadline=None, derandomize=True)
@given(
    plugins=st.lists(st.sampled_from(PLUGINS), min_size=1, max_size=3, unique=True),
    seed=st.integers(0, 10**6),
    first=st.booleans(),
    storage=st.booleans(),
)
def test_rankings_reasons_and_victims_are_those_of_the_plain_form(plugins, seed, first, storage):
    twins = twins_with(plugins, seed, first=first, storage=storage)

    for _ in range(70):
        twins.step(twins.chance.choice(ALL_STEPS if storage else ALL_STEPS[:-2]))

    counted = twins.vector.counted
    assert counted["vector"] + counted["failed"] > 0


@pytest.mark.slow
@pytest.mark.parametrize("plugin", PLUGINS)
def test_the_search_ends_at_the_same_node_in_a_large_cluster(plugin):
    twins = twins_with([plugin], nodes=0)
    twins.around.add_nodes(*(making.node(f"n{number}") for number in range(260)))

    for number in range(6):
        twins.schedule(making.info(f"p{number}"))

    assert twins.vector.counted["vector"] > twins.vector.counted["scalar"]


class TooHigh(ScorePlugin):
    """Scores one node out of range."""

    name = "TooHigh"

    def score(self, _state, _pod, node, /):
        return 101 if node.name == "n2" else 0


class Broken(FilterPlugin):
    """Always answers with an error."""

    name = "Broken"

    def filter(self, _state, _pod, _node, /):
        return Status(Code.ERROR, ("no answer",))


@pytest.mark.parametrize(("plugin", "text"), [(TooHigh, "101 for node n2"), (Broken, "no answer")])
def test_errors_of_plugins_are_those_of_the_plain_form(plugin, text):
    twins = twins_with([plugin], nodes=0)
    twins.around.add_nodes(making.node("n1"), making.node("n2"))

    messages = set()
    for algorithm in (twins.plain, twins.vector):
        with pytest.raises(CycleError, match=text) as error:
            twins.answer(algorithm, making.info("p"))
        messages.add(str(error.value))

    assert len(messages) == 1


def test_a_subclass_of_a_built_in_plugin_uses_the_plain_form():
    """It may have overridden what the vector form computes without it."""

    class MyPorts(NodePorts):
        name = "MyPorts"

    twins = twins_with([MyPorts])

    twins.step("schedule")

    assert twins.vector.counted == {"vector": 0, "scalar": 2, "failed": 0}


def core_with(*plugins):
    profile = Profile(multi_point=(*DEFAULT_PLUGINS, *(PluginChoice(p.name) for p in plugins)))
    registry = default_registry() | {p.name: lambda _args, _handle, p=p: p for p in plugins}
    core = SchedulerCore(SchedulerConfig(profiles=(profile,)), registry=registry)
    for name in ("n1", "n2"):
        core.node_changed(None, making.node(name), 0)
    return core


class OnePodOnN2(VectorFilterPlugin, ReservePlugin):
    """Keeps state of its own."""

    name = "OnePodOnN2"

    def __init__(self):
        self.taken = {}

    def filter_nodes(self, _state, _pod, nodes, /):
        return (nodes.names() == "n2") & ("n2" not in self.taken)

    def reserve(self, _state, pod, node, /):
        self.taken[node] = pod.name

    def unreserve(self, _state, _pod, node, /):
        del self.taken[node]

    def pod_left(self, _pod, node, /):
        del self.taken[node]


def test_a_pod_that_a_users_filter_rejects_is_tried_again_when_another_leaves_its_node():
    plugin, first = OnePodOnN2(), making.pod("first")
    core = core_with(plugin)
    core.pod_changed(None, first, 0)
    core.cycles.bound(core.schedule_one(0).binding)
    bound = {**first, "spec": {**first["spec"], "nodeName": "n2"}}
    core.pod_changed(first, bound, 0)
    core.pod_changed(None, making.pod("second"), 0)
    assert core.schedule_one(0).binding is None

    core.pod_changed(bound, None, 1)

    assert core.schedule_one(1).binding.pod.node_name == "n2"
    assert plugin.taken == {"n2": "second"}


class ByName(QueueSortPlugin):
    """Sorts the queue."""

    name = "ByName"

    def sort_key(self, queued, /):
        return (queued.pod.name,)


def test_a_plugin_that_sorts_the_queue_replaces_the_default_one():
    core = core_with(ByName())
    for at_ns, name in enumerate("ba"):
        core.pod_changed(None, making.pod(name), at_ns)

    assert core.schedule_one(2).pod.name == "a"


def test_two_plugins_that_sort_the_queue_are_refused():
    other = type("Other", (ByName,), {"name": "Other"})

    with pytest.raises(ConfigurationError, match="ByName and Other sort the queue"):
        core_with(ByName(), other())
