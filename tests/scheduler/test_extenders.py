"""Extenders have a say in filtering, scoring, preemption and binding."""

import json
from collections.abc import Callable
from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.scheduler.config import SchedulerConfig
from kactors.scheduler.config_warnings import configuration_warnings
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.effects import AskExtender, BindPod, EvictPod, PatchPodStatus
from kactors.scheduler.extender import Extender
from kactors.scheduler.extenders import ExtenderFailed, ExtenderRequest
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.schedule_one import SchedulingAttempt
from tests.scheduler.making import node, pod

VERSION = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
GPU = {"example.com/gpu": "1"}
Answer = Callable[[ExtenderRequest], Any]


def extender(verb: str = "filter", **more: Any) -> Object:
    """Return an extender that does one thing."""
    known = {"filter": "filterVerb", "sort": "prioritizeVerb", "bind": "bindVerb",
             "spare": "preemptVerb"}  # fmt: skip
    return {"urlPrefix": "http://x/v1", known[verb]: verb, "weight": 1, **more}


def attempt(
    extenders: list[Object], answer: Answer, *, nodes: str = "abc", **arguments: Any
) -> tuple[SchedulingAttempt, list[ExtenderRequest]]:
    """Let a scheduler with extenders try one pod; return what it has asked, too."""
    asked: list[ExtenderRequest] = []

    def ask(question: ExtenderRequest) -> Any:
        json.dumps(question.body)
        asked.append(question)
        return answer(question)

    config = SchedulerConfig.from_object({**VERSION, "extenders": extenders})
    core = SchedulerCore(config, seed=1, ask=ask)
    for name in nodes:
        core.node_changed(None, node(name), 0)
    core.pod_changed(None, pod("p", **arguments), 0)
    found = core.schedule_one(0)
    assert found is not None
    return found, asked


def said(found: SchedulingAttempt) -> str:
    """Return the node of a pod, or why it has none."""
    if found.binding is not None:
        return found.binding.pod.node_name
    (patch,) = (effect for effect in found.effects if isinstance(effect, PatchPodStatus))
    return patch.message


def accepts(*names: str, **more: Any) -> Answer:
    """Answer a filter with some of the nodes, by name or as objects, as it was asked."""

    def answer(question: ExtenderRequest) -> Object:
        if question.body["NodeNames"] is not None:
            return {"NodeNames": list(names), **more}
        items = [obj for obj in question.body["Nodes"]["items"] if obj["metadata"]["name"] in names]
        return {"Nodes": {"items": items}, **more}

    return answer


def fails(_question: ExtenderRequest) -> Any:
    """Answer nothing."""
    raise ExtenderFailed("connection refused")


def on(name: str) -> Object:
    """Return what binds a pod to one node."""
    return {"nodeSelector": {"kubernetes.io/hostname": name}}


BY_NAME = {"nodeCacheCapable": True}
MANAGED = {"managedResources": [{"name": "example.com/gpu", "ignoredByScheduler": True}]}
NO = "0/3 nodes are available: 3 no."

#: The extender's settings, its answer, the pod's arguments, and what comes of it.
FILTERS: list[tuple[Object, Answer, Object, str]] = [
    ({}, accepts("b"), {}, "b"),
    (BY_NAME, accepts("b"), {}, "b"),
    (BY_NAME, accepts("c"), {}, "c"),
    (BY_NAME, lambda _: {"nodenames": ["a"]}, {}, "a"),
    (BY_NAME, lambda _: {"NodeNames": ["a"], "FailedNodes": {"b": "no", "c": "no"}}, {}, "a"),
    ({}, accepts(FailedNodes=dict.fromkeys("abc", "no")), {}, NO),
    (BY_NAME, accepts(FailedNodes=dict.fromkeys("abc", "no")), {}, NO),
    (BY_NAME, accepts(FailedAndUnresolvableNodes=dict.fromkeys("abc", "no")), {}, NO),
    (BY_NAME, accepts(failedNodes=dict.fromkeys("abc", "no")), {}, NO),
    (BY_NAME, accepts("x"), {}, "claims a filtered node x"),
    (BY_NAME, accepts(Error="out of order"), {}, "out of order"),
    (
        {**BY_NAME, "ignorable": True},
        accepts(Error="out of order"),
        {"nodeSelector": {"kubernetes.io/hostname": "b"}},
        "b",
    ),
    ({}, fails, {}, "connection refused"),
    ({}, lambda _: ["a"], {}, "the answer is no JSON object"),
    ({}, lambda _: None, {}, "0/3 nodes are available"),
    ({"ignorable": True}, fails, on("c"), "c"),
    (MANAGED, accepts(), on("c"), "c"),
    ({**MANAGED, **BY_NAME}, accepts("b"), {"requests": GPU}, "b"),
    ({**MANAGED, **BY_NAME}, accepts(FailedNodes={"a": "no"}), {"requests": GPU}, "1 no"),
    (BY_NAME, accepts("a"), {"requests": GPU}, "3 Insufficient example.com/gpu"),
    (
        BY_NAME,
        accepts("a"),
        {"nodeSelector": {"kubernetes.io/hostname": "b"}},
        "claims a filtered node a",
    ),
]


@pytest.mark.parametrize(("settings", "answer", "arguments", "expected"), FILTERS)
def test_filters(settings: Object, answer: Answer, arguments: Object, expected: str) -> None:
    """Nodes that the extender leaves out will not do; its reasons are the pod's."""
    found, _ = attempt([extender(**settings)], answer, **arguments)

    assert expected in said(found)


def scores(**by_node: int) -> Answer:
    """Answer a prioritisation."""
    return lambda _: [{"Host": name, "Score": score} for name, score in by_node.items()]


#: Weights of extenders that all answer alike, the answer, and the nodes among which one is taken.
SCORES: list[tuple[list[int], Answer, str]] = [
    ([1], scores(a=0, b=10, c=5), "b"),
    ([1], scores(a=1, b=0, c=0), "a"),
    ([1], scores(c=1), "c"),
    ([9], scores(a=3, b=2, c=3), "ac"),
    ([1, 1], scores(b=1), "b"),
    ([1], scores(), "abc"),
    ([1], fails, "abc"),
    ([1], lambda _: {"Error": "x"}, "abc"),
    ([1], lambda _: [{"host": "b", "score": 7}], "b"),
    ([1], scores(x=10), "abc"),
]


@pytest.mark.parametrize(("weights", "answer", "expected"), SCORES)
def test_scores(weights: list[int], answer: Answer, expected: str) -> None:
    """The extenders' scores are added to those of the plugins; a failure adds nothing."""
    found, _ = attempt([extender("sort", weight=weight) for weight in weights], answer)

    assert said(found) in set(expected)


ONLY_A, ONLY_B = accepts("a"), accepts("b")

#: What extenders do, one after the other, with their settings, and what comes of it on a and b.
#: After upstream's TestSchedulerWithExtenders.
SEVERAL: list[tuple[list[tuple[str, Answer, Object]], str]] = [
    ([("filter", accepts("a", "b"), {}), ("filter", fails, {})], "connection refused"),
    ([("filter", accepts("a", "b"), {}), ("filter", accepts(), {})], "0/2 nodes are available"),
    ([("filter", accepts("a", "b"), {}), ("filter", ONLY_A, {})], "a"),
    ([("filter", ONLY_B, {}), ("filter", ONLY_A, {})], "claims a filtered node a"),
    ([("filter", ONLY_B, {}), ("filter", accepts(), {})], "0/2 nodes are available"),
    ([("filter", ONLY_A, {}), ("sort", fails, {})], "a"),
    ([("sort", scores(a=10), {"weight": 1}), ("sort", scores(b=10), {"weight": 5})], "b"),
    ([("sort", scores(a=10), {"weight": 6}), ("sort", scores(b=10), {"weight": 5})], "a"),
    ([("filter", fails, MANAGED), ("sort", scores(b=1), {})], "b"),
    ([("sort", fails, MANAGED), ("sort", scores(a=1), {})], "a"),
    ([("filter", fails, {"ignorable": True}), ("filter", ONLY_A, {})], "a"),
    ([("filter", fails, {"ignorable": True}), ("filter", accepts(), {})], "0/2 nodes"),
]


@pytest.mark.parametrize(("extenders", "expected"), SEVERAL)
def test_several(extenders: list[tuple[str, Answer, Object]], expected: str) -> None:
    """Each sees what the others have left, and their scores are added up."""
    answers = {f"http://{number}": handler for number, (_, handler, _) in enumerate(extenders)}
    made = [
        extender(verb, **{**BY_NAME, **settings, "urlPrefix": f"http://{number}"})
        for number, (verb, _, settings) in enumerate(extenders)
    ]

    def answer(question: ExtenderRequest) -> Any:
        found = answers[question.extender.url_prefix](question)
        left = question.body["NodeNames"]
        if found == {"NodeNames": ["a", "b"]}:
            assert left == ["a", "b"]
        return found

    found, _ = attempt(made, answer, nodes="ab")

    assert expected in said(found)


#: Managed resources, the containers and init containers of a pod, and whether it is sent.
#: After upstream's TestIsInterested.
CONCERNED: list[tuple[list[str], list[Object], list[Object], bool]] = [
    ([], [{}], [], True),
    (["memory"], [{}], [], False),
    (["memory"], [{"requests": {"memory": "0"}}], [], True),
    (["memory"], [{"limits": {"memory": "0"}}], [], True),
    (["memory"], [{}], [{"requests": {"memory": "0"}}], True),
    (["memory"], [{}], [{"limits": {"memory": "1Gi"}}], True),
    (["memory"], [{"requests": {"cpu": "1"}}], [], False),
    (["memory", "cpu"], [{"requests": {"cpu": "1"}}], [], True),
    (["example.com/gpu"], [{}, {"requests": {"example.com/gpu": "1"}}], [], True),
]


@pytest.mark.parametrize(("managed", "containers", "first", "expected"), CONCERNED)
def test_the_pods_that_concern_an_extender(
    managed: list[str], containers: list[Object], first: list[Object], expected: bool
) -> None:
    """A request or a limit of any container is enough, even of nothing."""
    found = Extender(url_prefix="http://x", managed=tuple(managed))
    spec = {
        "containers": [{"name": "c", "resources": container} for container in containers],
        "initContainers": [{"name": "i", "resources": resources} for resources in first],
    }

    assert found.concerns(PodInfo.of({**pod("p"), "spec": spec})) is expected


def test_one_node_needs_no_score() -> None:
    _, asked = attempt([extender("sort")], scores(), nodes="a")

    assert asked == []


def test_one_after_the_other() -> None:
    """The second extender sees what the first has left, and none is asked about no node."""
    some = [extender(urlPrefix=f"http://{letter}", **BY_NAME) for letter in "xyz"]

    def answer(question: ExtenderRequest) -> Object:
        left = question.body["NodeNames"]
        return {"NodeNames": left[: len(left) // 2]}

    found, asked = attempt(some, answer, nodes="abcd")

    assert [len(request.body["NodeNames"]) for request in asked] == [4, 2, 1]
    assert found.binding is None


@pytest.mark.parametrize(
    ("settings", "arguments", "by_extender"),
    [({}, {}, True), (MANAGED, {}, False), (MANAGED, {"requests": GPU}, True)],
)
def test_binding(settings: Object, arguments: Object, by_extender: bool) -> None:
    """An extender that binds does so for the pods that concern it."""
    found, _ = attempt([extender("bind", **settings)], fails, nodes="a", **arguments)

    assert found.binding is not None
    (effect,) = found.binding.effects
    assert isinstance(effect, AskExtender if by_extender else BindPod)
    if isinstance(effect, AskExtender):
        assert effect.question.body["Node"] == "a"
        assert effect.question.body["PodName"] == "p"


#: Settings, which of the victims on a and b the extender leaves, and who must go.
VICTIMS: list[tuple[Object, Callable[[Object], Object], list[str]]] = [
    (BY_NAME, lambda found: found, ["on-a"]),
    (BY_NAME, lambda found: {"b": found["b"]}, ["on-b"]),
    (BY_NAME, lambda found: {"a": found["a"]}, ["on-a"]),
    (BY_NAME, lambda _: {}, []),
    (BY_NAME, lambda _: {"x": {"Pods": []}}, []),
    (BY_NAME, lambda found: {"a": {"Pods": []}, "b": found["b"]}, ["on-b"]),
    (BY_NAME, lambda found: {**found, "a": {**found["a"], "NumPDBViolations": 5}}, ["on-b"]),
]


@pytest.mark.parametrize(("settings", "leaves", "gone"), VICTIMS)
def test_preemption(settings: Object, leaves: Callable[[Object], Object], gone: list[str]) -> None:
    def ask(question: ExtenderRequest) -> Object:
        return {"NodeNameToMetaVictims": leaves(question.body["NodeNameToMetaVictims"])}

    config = SchedulerConfig.from_object({**VERSION, "extenders": [extender("spare", **settings)]})
    core = SchedulerCore(config, seed=1, ask=ask)
    for number, name in enumerate("ab"):
        core.node_changed(None, node(name, cpu="1"), 0)
        there = pod(f"on-{name}", cpu="1", node_name=name, priority=number)
        core.pod_changed(None, there, 0)
    core.pod_changed(None, pod("p", cpu="1", priority=100), 0)

    found = core.schedule_one(0)

    assert found is not None
    evicted = [effect.pod.name for effect in found.effects if isinstance(effect, EvictPod)]
    assert evicted == gone


def core_with(settings: Object, answer: Answer, **config: Any) -> SchedulerCore:
    """Return a scheduler with one extender and three nodes."""
    parsed = SchedulerConfig.from_object({**VERSION, "extenders": [settings], **config})
    core = SchedulerCore(parsed, ask=answer)
    for name in "abc":
        core.node_changed(None, node(name), 0)
    return core


@pytest.mark.parametrize("failed", [{}, dict.fromkeys("abc", "no")])
def test_any_event_wakes_a_pod_that_an_extender_has_rejected(failed):
    core = core_with(extender(), accepts("d", FailedNodes=failed))
    core.pod_changed(None, pod("p"), 0)
    assert core.schedule_one(0).binding is None
    assert core.schedule_one(20 * 10**9) is None

    core.node_changed(None, node("d"), 20 * 10**9)

    assert said(core.schedule_one(20 * 10**9)) == "d"


@pytest.mark.parametrize(("verb", "answer"), [("filter", accepts("c")), ("sort", scores(c=1))])
def test_extenders_see_all_nodes_without_score_plugins(verb, answer):
    profile = {"plugins": {"score": {"disabled": [{"name": "*"}]}}}
    core = core_with(extender(verb), answer, profiles=[profile])
    core.pod_changed(None, pod("p"), 0)

    assert said(core.schedule_one(0)) == "c"


def test_other_nodes_are_tried_if_an_extender_rejects_the_nominated_one():
    core = core_with(extender(), accepts("c"))
    core.pod_changed(None, {**pod("p"), "status": {"nominatedNodeName": "a"}}, 0)

    assert said(core.schedule_one(0)) == "c"


def test_an_ignorable_extender_is_asked_last_and_may_name_unknown_nodes():
    both = [extender(ignorable=True, **BY_NAME), extender(**BY_NAME)]

    found, asked = attempt(
        both, lambda ask: {"NodeNames": ["x" if ask.extender.ignorable else "b"]}
    )

    assert ([ask.extender.ignorable for ask in asked], said(found)) == ([False, True], "b")


@pytest.mark.parametrize(
    ("scheme", "settings", "tls", "warning"),
    [
        ("http", {}, None, ""),
        ("http", {"enableHTTPS": True}, {}, "would not use TLS"),
        ("https", {}, {}, ""),
        ("https", {"enableHTTPS": True}, {}, "would not verify"),
        ("https", {"enableHTTPS": True, "tlsConfig": {"caFile": "ca"}}, {"caFile": "ca"}, ""),
        ("https", {"enableHTTPS": True, "tlsConfig": {"insecure": True}}, {"insecure": True}, ""),
    ],
)
def test_enable_https_means_verified_tls_and_warns_where_upstream_differs(
    scheme, settings, tls, warning
):
    config = {**VERSION, "extenders": [extender(urlPrefix=f"{scheme}://x", **settings)]}

    assert SchedulerConfig.from_object(config).extenders[0].tls == tls
    assert [warning in text for text in configuration_warnings(config)] == (
        [True] if warning else []
    )


def test_listeners_hear_of_a_pod_that_an_extender_has_rejected():
    config = SchedulerConfig.from_object({**VERSION, "extenders": [extender()]})
    core = SchedulerCore(config, seed=1, ask=accepts(FailedNodes={"a": "no"}))
    heard = []
    core.cycles.on_unschedulable.append(lambda _framework, _state, error: heard.append(str(error)))
    core.node_changed(None, node("a"), 0)
    core.pod_changed(None, pod("p"), 0)

    core.schedule_one(0)

    assert heard == ["0/1 nodes are available: 1 no."]
