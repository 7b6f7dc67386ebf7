"""The plugins of each extension point are those that a real kube-scheduler runs."""

import attrs
import pytest

from kactors.cluster.custom_components import CustomPlugin, scheduler_with
from kactors.scheduler.config import PluginChoice, PointChoice, Profile, SchedulerConfig
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.effects import EvictPod
from kactors.scheduler.errors import ConfigurationError
from kactors.scheduler.framework.expansion import missing_preparations
from kactors.scheduler.framework.plugin import BindPlugin, ScorePlugin
from kactors.scheduler.plugins.registry import default_registry
from tests.scheduler.making import ZONE, node, pod
from tests.scheduler.test_config import VERSION
from tests.scheduler.test_gangs import group, member


def choices(text):
    """Read ``A B=5 -C``: A and B are enabled, B with a weight, and C is disabled."""
    point = {"enabled": [], "disabled": []}
    for name, _, weight in (word.partition("=") for word in text.split()):
        choice = {"name": name.removeprefix("-"), "weight": int(weight or 0)}
        point["disabled" if name.startswith("-") else "enabled"].append(choice)
    return point


def core(minor=37, *, vector=False, **points):
    plugins = {name: choices(text) for name, text in points.items()}
    config = SchedulerConfig.from_object({**VERSION, "profiles": [{"plugins": plugins}]})
    return SchedulerCore(attrs.evolve(config, minor=minor), vector=vector)


def table(**points):
    return core(**points).frameworks["default-scheduler"].plugins


@pytest.mark.parametrize(
    ("point", "name"),
    [
        ("preFilter", "NodeResourcesFit"),
        ("preScore", "NodeResourcesFit"),
        ("preFilter", "TaintToleration"),
        ("permit", "GangScheduling"),
    ],
)
def test_a_plugin_can_be_enabled_where_only_upstreams_has_work(point, name):
    assert table(**{point: name}).names[point][0] == name


@pytest.mark.parametrize(
    ("points", "message"),
    [
        ({"preFilter": "ImageLocality"}, "does not implement"),
        ({"preFilter": "TaintToleration", "minor": 36}, "does not implement"),
        ({"score": "ImageLocality=-1"}, "must not be negative"),
    ],
)
def test_choices_of_plugins_that_are_refused(points, message):
    with pytest.raises(ConfigurationError, match=message):
        core(**points)


@pytest.mark.parametrize(
    ("score", "expected"),
    [
        ("", "TaintToleration=3 NodeAffinity=2"),
        ("NodeAffinity", "NodeAffinity=1 TaintToleration=3"),
        ("TaintToleration NodeAffinity=-2", "TaintToleration=1 NodeAffinity=-2"),
        ("ImageLocality=5 NodeAffinity=4", "NodeAffinity=4 TaintToleration=3 ImageLocality=5"),
        ("-TaintToleration TaintToleration=4", "NodeAffinity=2 TaintToleration=4"),
        ("-* ImageLocality NodeAffinity", "ImageLocality=1 NodeAffinity=1"),
    ],
)
def test_the_order_and_the_weights_of_plugins(score, expected):
    common = "-* PrioritySort DefaultBinder TaintToleration=3 NodeAffinity=2"

    scorers = table(multiPoint=common, score=score).score

    assert " ".join(f"{plugin.name}={weight}" for plugin, weight in scorers) == expected


@pytest.mark.parametrize("vector", [False, True])
@pytest.mark.parametrize(
    ("points", "missing"),
    [
        ({"multiPoint": "-* PrioritySort DefaultBinder", "filter": "NodeResourcesFit"}, 1),
        ({"preFilter": "-*"}, 8),
        ({"preScore": "-*"}, 3),
        ({"preFilter": "-NodeAffinity -VolumeZone -NodeVolumeLimits"}, 0),
        ({"preScore": "-NodeAffinity -NodeResourcesFit -NodeResourcesBalancedAllocation"}, 0),
        ({"preScore": "-*", "score": "-* NodeResourcesFit"}, 0),
    ],
)
def test_a_plugin_gets_the_earlier_extension_point_that_it_needs(points, missing, vector):
    scheduler = core(vector=vector, **points)
    for name in "ab":
        scheduler.node_changed(None, node(name, labels={ZONE: name}), 0)
    scheduler.pod_changed(None, pod("p"), 0)

    attempt = scheduler.schedule_one(0)

    assert attempt.binding
    assert len(missing_preparations(scheduler.config.profiles[0])) == missing


@pytest.mark.parametrize(("named", "weight"), [(0, 5), (2, 2), (-2, -2)])
def test_a_custom_plugin_keeps_its_weight_unless_score_names_another(named, weight):
    class Mine(ScorePlugin):
        name = "Mine"

        def score(self, *_arguments):
            return 0

    profile = Profile(points={"score": PointChoice((PluginChoice("Mine", named),), frozenset("*"))})
    plugins = (CustomPlugin(Mine, weight=5),)

    config, make = scheduler_with(plugins, SchedulerConfig(profiles=(profile,)))

    assert make(config, 0).frameworks["default-scheduler"].plugins.score[0][1] == weight


@pytest.mark.parametrize("point", ["bind", "multiPoint"])
def test_a_custom_binder_comes_before_the_default_one(point):
    class Mine(BindPlugin):
        name = "Mine"

        def bind(self, *_arguments):
            return ()

    profile = {"plugins": {point: choices("Mine")}}
    config = SchedulerConfig.from_object({**VERSION, "profiles": [profile]})

    scheduler = SchedulerCore(config, registry=default_registry() | {"Mine": lambda *_: Mine()})

    (framework,) = scheduler.frameworks.values()
    assert [binder.name for binder in framework.plugins.bind] == ["Mine", "DefaultBinder"]


@pytest.mark.parametrize(("post_filter", "evicts"), [("", True), ("-DefaultPreemption", False)])
def test_a_gang_preempts_only_if_that_is_enabled_at_post_filter(post_filter, evicts):
    scheduler = core(multiPoint="GangScheduling", postFilter=post_filter)
    scheduler.node_changed(None, node("n", cpu="1"), 0)
    scheduler.pod_changed(None, pod("low", cpu="1", node_name="n"), 0)
    scheduler.object_changed("PodGroup", None, group("g", 1))
    scheduler.pod_changed(None, member("high", priority=1), 0)

    assert (EvictPod in map(type, scheduler.schedule_one(0).effects)) is evicts
