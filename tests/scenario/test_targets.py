"""Each target of each fault, step and goal against each form of selector."""

import inspect
import json
from pathlib import Path

import attrs
import pytest

import kactors.scenario as names
from kactors.client import Controller
from kactors.scenario import FAULTS, Apply, Drain, FaultPlan, Predicate, deployment, reference
from kactors.scenario.errors import BrokenFile, InvalidScenario
from kactors.scenario.script.steps import ScriptStep
from kactors.scenario.yaml_format.files import read_scenario, scenarios_to_yaml
from kactors.scenario.yaml_format.records import key_of
from tests.scenario.tiny import tiny

_WEB = "default/app=web"
_OWNED = "default/?owners=deployment/web"
_NODE_OF_WEB = f"@pod:{_WEB}"
_FORMS = {
    "node": "n1",
    "master": "m1",
    "list": ["n1", "n2"],
    "zone": "zone-b",
    "role": "@leader",
    "node of pod": _NODE_OF_WEB,
    "node of workload": "@pod:web",
    "component": "kubelet",
    "component of host": "n1/kubelet",
    "component of pod's node": f"{_NODE_OF_WEB}/kubelet",
    "query": _WEB,
    "labels": "app=web",
    "workload": "deployment/web",
    "name of workload": "web",
}
_PODS = ("query", "labels", "workload", "name of workload")
_COMPONENTS = ("component", "component of host", "component of pod's node")
_ESCAPED = "@pod:default%2Fapp=web"


class Refused(str):
    """A part of the remedy in the error."""

    __slots__ = ()


# For each sort of target and each form: the texts that the run's faults or steps have, or a remedy.
_HOST = {
    "node": ["'n1'"],
    "master": ["'m1'"],
    "list": ["'n1'", "'n2'"],
    "zone": ["'m2'", "'n2'"],
    "role": ["'@leader'"],
    "node of pod": [_NODE_OF_WEB],
    "node of workload": [f"@pod:{_OWNED}"],
    **dict.fromkeys(_COMPONENTS, Refused("can be struck by KillActor")),
    **dict.fromkeys(_PODS, Refused("write '@pod:")),
}
_HOST_OR_COMPONENT = _HOST | {
    "component": ["source='*/kubelet'", "target='*/kubelet'"],
    "component of host": ["source='n1/kubelet'", "target='n1/kubelet'"],
    "component of pod's node": [f"source='{_ESCAPED}/kubelet'"],
}
_PATTERN = _HOST | {
    "list": Refused("give"),
    "zone": ["{m2,n2}"],
    "node of pod": [_ESCAPED],
    "node of workload": ["@pod:default%2F?owners=deployment%2Fweb"],
    "component": ["*/kubelet"],
    "component of host": ["n1/kubelet"],
    "component of pod's node": [f"{_ESCAPED}/kubelet"],
}
_ACTOR = dict.fromkeys(_FORMS, Refused("'n1/kubelet'")) | {
    "role": ["@leader/etcd"],
    "component": ["n1/kubelet", "n2/kubelet", "n3/kubelet"],
    "component of host": ["n1/kubelet"],
    "component of pod's node": [f"{_ESCAPED}/kubelet"],
    "query": Refused("write '@pod:"),
    "workload": Refused("write '@pod:"),
}
_QUERY = dict.fromkeys(_FORMS, Refused("give labels, a workload")) | {
    **dict.fromkeys(("query", "labels", "node of pod"), (f"'{_WEB}'",)),
    **dict.fromkeys(("workload", "name of workload", "node of workload"), (f"'{_OWNED}'",)),
    "list": Refused("give"),
}
del _QUERY["component of pod's node"]  # which reads as a label's value
_NODE = _HOST | {
    "zone": ["'n2'"],
    **dict.fromkeys(("master", "role", *_COMPONENTS), Refused("or '@pod:NAMESPACE/LABELS'")),
}
_MEMBER = _HOST | {
    "zone": ["'m2'"],
    **dict.fromkeys(("node of pod", "node of workload", *_COMPONENTS), Refused("or '@leader'")),
}
_ONE_POD = {form: _QUERY[form] for form in ("query", "labels", "workload", "node of pod", "role")}
_NAME = dict.fromkeys(("role", "node of pod"), Refused("give its name"))
_IN_GOAL = dict.fromkeys(("role", "node of pod", "query", "labels"), Refused("give a name"))

_OF_ONE_HOST = """
    Crash Restart Bounce Kill Reboot Pause Stop ClockJump ClockDrift DiskReadError DiskWriteError
    DiskSyncError DiskFull SlowDisk StalledDisk BitRot MisdirectedWrite LostWrite TornWrite LoseDisk
    StaleCaches
"""
_OF_PACKETS = "PodPartition PodLoss PodCorrupt PodDelay PodDuplicate PodReorder PodThrottle"
#: The kinds, a field of theirs, and the results for it.
_TABLE = [
    (_OF_ONE_HOST, "host", _HOST),
    ("Isolate", "host", _HOST_OR_COMPONENT),
    *(("Cut Clog", end, _HOST_OR_COMPONENT) for end in ("source", "target")),
    *(("Delay Loss Duplicate Reorder Throttle Reset", end, _HOST) for end in ("source", "target")),
    ("Partition", "groups", _HOST),
    *(("Bridge", side, _HOST) for side in ("left", "bridge", "right")),
    ("Ring", "members", _HOST),
    ("KillActor StopActor", "address", _ACTOR),
    ("Drop Hold", "messages", _PATTERN),
    ("ConflictingWrites", "writer", _PATTERN),
    (f"DeletePods KillContainers KillProcess OutOfMemory {_OF_PACKETS}", "pods", _QUERY),
    (_OF_PACKETS, "peers", _QUERY),
    (_OF_PACKETS, "peer_hosts", _HOST),
    ("Cordon Uncordon Drain", "node", _NODE),
    ("DrainInTurn", "nodes", _NODE),
    ("RemoveMember AddMember PromoteMember", "host", _MEMBER),
    ("Exec", "name", _ONE_POD),
    ("Delete Patch Scale SetImage RollBack", "name", _NAME),
    ("Completed Gone Ready RolloutFailed LoadServed", "name", _IN_GOAL),
    ("Logged NoPodsDeleted OnePodEach Pending Restarts Running Waiting", "prefix", _IN_GOAL),
]
_WITHOUT_SELECTORS = """
    VolumeLost VolumeReadOnly VolumeFull VolumeStuck CloudOutage CloudQuota
    Apply HelmUpgrade CompactHistory Defragment DisarmAlarms
    AllOf AnyOf Not ApiAnswers ApiFasterThan FasterThan Leads NodesReady NoOutOfMemory
    NothingWritten NoTwoLead NoWriteAcknowledged Served
"""
#: Values of the other required fields.
_VALUES = {
    "source": "m3", "target": "m3", "left": "m3", "bridge": "n3", "right": "n4", "pods": _WEB,
    "probability": 0.5, "latency": "1s", "seconds": 5, "ppm": 5, "bytes_per_second": 5, "patch": {},
    "replicas": 2, "image": "web:2", "command": "true", "kind": "pods", "pattern": "x",
    "at_least": 1, "at_most": 1, "count": 1, "reason": "x",
}  # fmt: skip


def _scenario(text, topology="{masters: 3, nodes: 4}"):
    header = f"apiVersion: kactors.dev/v1\nkind: Scenario\ntopology: {topology}\n"
    return read_scenario(Path("a.yaml"), f"{header}workload: [deployment: web]\n{text}").scenario


def _entry(kind, field, selector):
    parameters = inspect.signature(kind).parameters
    required = (name for name, one in parameters.items() if one.default is one.empty)
    fields = {name: _VALUES[name] for name in required if name in _VALUES}
    if issubclass(kind, Predicate) and "pods" in fields:
        fields["pods"] = 1
    listed = selector if isinstance(selector, list) else [selector]
    fields[field] = {
        "groups": [listed, ["m3"]],
        "members": [*listed, "m3", "n3"],
        "messages": {"source": selector},
    }.get(field, selector)
    if issubclass(kind, Predicate):
        return "goals", {"always": {key_of(kind.__name__): fields}}
    times = {"at": 1, "for": 1} if getattr(kind, "lasting", False) else {"at": 1}
    section = "script" if issubclass(kind, ScriptStep) else "faults"
    return section, {key_of(kind.__name__): fields, **times}


def test_each_fault_step_and_condition_has_a_row():
    classes = (reference.public_subclasses(base) for base in (ScriptStep, Predicate))
    kinds = {kind.__name__ for kind in FAULTS} | {name for pairs in classes for name, _ in pairs}
    listed = {name for row, _, _ in _TABLE for name in row.split()}
    assert kinds == listed | set(_WITHOUT_SELECTORS.split())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "field", "results"),
    [
        pytest.param(name, field, results, id=f"{name}.{field}")
        for row, field, results in _TABLE
        for name in row.split()
    ],
)
def test_a_selector_is_understood_or_refused_with_a_remedy(name, field, results):
    for form, result in results.items():
        if form == "list" and field == "peers":
            continue
        section, entry = _entry(getattr(names, name), field, _FORMS[form])
        text = f"{section}: [{json.dumps(entry)}]"
        if isinstance(result, Refused):
            with pytest.raises(BrokenFile, match=r"^a\.yaml:5: ") as refusal:
                _scenario(text)
            assert result in str(refusal.value), form
            continue
        drawn = _scenario(text).drawn(0)
        assert [part for part in result if part not in repr(getattr(drawn, section))] == [], form
        assert read_scenario(Path("a.yaml"), scenarios_to_yaml(drawn)).scenario.drawn(0) == drawn


@pytest.mark.parametrize(
    ("entry", "faults"),
    [
        ("isolate: [n1, n2], for: 1", ["Isolate('n1'", "Isolate('n2'"]),
        ("isolate: [n1, out], for: 1", ["Isolate('n1', direction=Direction.OUT"]),
        ("clockJump: [m1, -5s]", ["ClockJump('m1', -5"]),
        ("killActor: zone-a/etcd", ["KillActor('m1/etcd'"]),
        ("killActor: [m2/apiserver, '@scheduler']", ["'@scheduler/kube-s", "'m2/kube-apiserver'"]),
        ("cut: [n1, etcd], oneWay: true, for: 1", ["Drop(Messages(source='n1', target='*/etcd')"]),
        ("deletePods: 'web?count=1'", [f"'{_OWNED}&count=1'"]),
        ("deletePods: app.kubernetes.io/name=web", ["'default/app.kubernetes.io/name=web'"]),
        ("deletePods: shop/statefulset/db", ["'shop/?owners=statefulset/db'"]),
        ("deletePods: shop", ["'shop'"]),
        ("deletePods: job/app=web", ["'job/app=web'"]),
        ("deletePods: default/job/name=web", ["'default/job/name=web'"]),
        ("deletePods: 'admin/?count=1'", ["'admin/?count=1'"]),
        ("crash: '@pod:shop/?owners=daemonset/kube-proxy'", ["=daemonset/kube-proxy', start"]),
        ("staleCaches: [m1, pods], for: 1", ["StaleCaches('m1', resource='pods'"]),
    ],
)
def test_a_short_form_stands_for_these_faults(entry, faults):
    plan = _scenario(f"faults: [{{{entry}, at: 1}}]").drawn(0).plan
    assert all(part in repr(fault) for part, fault in zip(faults, plan, strict=True))


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        ("faults: [{crash: '@pod:web#x', at: 1}]", "count the nodes from '#0'"),
        ("script: [{drain: '@laeder', at: 1}]", "did you mean '@leader'"),
        ("faults: [{cut: [admin, apiserver], at: 1, for: 1}]", "from whole hosts"),
        ("script: [{drain: [], at: 1}]", "name at least one"),
        ("goals: [always: {running: [app=web, 1]}]", "the goal .* names 'app=web'"),
    ],
)
def test_a_malformed_selector_is_refused(text, remedy):
    with pytest.raises(BrokenFile, match=remedy):
        _scenario(text)


def test_a_step_in_python_takes_no_list():
    with pytest.raises(InvalidScenario, match="give a step for each"):
        tiny(script=[Drain(("n1", "n2"), at_s=1)])


def _object(kind, name, namespace="default"):
    return {"kind": kind, "metadata": {"name": name, "namespace": namespace}}


@pytest.mark.parametrize(
    ("applied", "selector", "query"),
    [
        (_object("Namespace", "web"), "web", "web"),
        (_object("Namespace", "etcd"), "etcd", "etcd"),
        (_object("Pod", "web"), "default/web", "default/web"),
        (_object("Job", "late", "shop"), "late", "shop/?owners=job/late"),
        (_object("Job", "web", "shop"), "web", _OWNED),
    ],
)
def test_a_selector_knows_the_objects_that_steps_apply(applied, selector, query):
    scenario = tiny(
        workload=[_object("Job", "web", "other"), deployment("web")],
        script=[Apply({"apiVersion": "v1", **applied}, at_s=0)],
        faults=FaultPlan((names.DeletePods(selector, start=names.At(1)),)),
    )
    assert [fault.pods for fault in scenario.drawn(0).plan] == [query]


def test_the_fields_of_a_users_step_or_condition_are_no_targets():
    @attrs.frozen
    class Probe(names.Step):
        host: str = "web"
        nodes: int = 3

        async def perform(self, client):
            del client

    @attrs.frozen
    class Holds(Predicate):
        name: str = "replicas >= 2"

        def missing(self, view):
            del view
            return ""

    scenario = tiny(script=[Probe(at_s=1)], goals=[names.Always("enough", Holds())])
    assert scenario.drawn(0).script == (Probe(at_s=1),)


def test_a_users_controller_keeps_the_short_name_of_a_component():
    controller = names.CustomController(Controller, name="scheduler", replicas=2)
    faults = FaultPlan((names.KillActor("scheduler-1/scheduler", start=names.At(1)),))
    assert tiny(controllers=[controller], faults=faults).drawn(0).plan == faults


def _run(text, masters=1):
    topology = f"{{masters: {masters}, nodes: 2, dnsReplicas: 0}}"
    outcome = _scenario(text, topology).run()
    assert (outcome.verdict, outcome.judgement.warnings) == ("held", ())
    return outcome


@pytest.mark.slow
def test_uncordon_means_the_node_that_the_drain_of_a_pod_has_found():
    steps = "[{drain: '@pod:web', at: 1}, {uncordon: '@pod:web', at: 12}]"
    drain, uncordon = _run(f"script: {steps}\nchaos: 13").timeline.steps
    node = drain.summary.removeprefix("Drain ")
    assert node in {"n1", "n2"}
    assert uncordon.summary == f"Uncordon {node}"


@pytest.mark.slow
def test_exec_takes_only_a_pod_that_meets_all_conditions_of_its_query():
    steps = [
        {"exec": query, "command": "true", "at": 1, "patience": 2, "mayFail": True}
        for query in ("web?nodes=n1", "web?nodes=n2")
    ]
    scenario = _scenario(f"script: {json.dumps(steps)}\nchaos: 4", "{masters: 1, nodes: 2}")
    outcome = scenario.run()
    assert sorted("not found" in step.problem for step in outcome.timeline.steps) == [False, True]
    (warning,) = outcome.judgement.warnings
    assert "matched nothing" in warning


@pytest.mark.slow
def test_a_step_that_may_fail_warns_if_its_role_is_never_found():
    step = "{cordon: '@pod:app=wbe', at: 1, patience: 2, mayFail: true}"
    outcome = _scenario(f"script: [{step}]\nchaos: 4", "{masters: 1, nodes: 1}").run()
    (warning,) = outcome.judgement.warnings
    assert "matched nothing" in warning


@pytest.mark.slow
def test_restart_means_the_host_that_the_crash_of_a_role_has_struck():
    faults = "[{crash: '@leader', at: 1}, {restart: '@leader', at: 6}]"
    (span,) = _run(f"faults: {faults}\nchaos: 8", masters=3).timeline.host_spans
    assert (span.begin_s, span.end_s) == (1, 6)


@pytest.mark.slow
def test_a_cut_of_a_kubelet_makes_its_node_unready_and_leaves_its_pod_running():
    outcome = _run(
        "faults: [{cut: ['@pod:web/kubelet', apiserver], at: 1, for: 65}]\nchaos: 70\n"
        "goals: [{always: {running: [web, 1]}}]"
    )
    assert min(sample.nodes_ready for sample in outcome.timeline.samples if sample.at_s > 0) == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "component"),
    [
        ("cut", "scheduler"),
        ("cut", "controller-manager"),
        pytest.param("clog", "scheduler", marks=pytest.mark.nightly),
    ],
)
def test_no_pod_is_added_while_a_component_is_cut_off(kind, component):
    _run(
        f"faults: [{{{kind}: [{component}, apiserver], at: 1, for: 8}}]\nchaos: 10\n"
        "script: [{scale: web, replicas: 2, at: 2}]\n"
        "goals: [{always: {not: {running: [web, 2]}}, until: 8}, {eventually: {running: [web, 2]}}]"
    )


def _drawn_in_shop(text):
    setup = "setup: [{apiVersion: v1, kind: Namespace, metadata: {name: shop}}]"
    return _scenario(f"{setup}\n{text}").drawn(0)


@pytest.mark.parametrize(
    ("short", "full"),
    [
        ("ready: statefulset/db", "ready: db, kind: statefulsets"),
        ("ready: shop/web", "ready: web, namespace: shop"),
        ("ready: shop/sts/db", "ready: db, kind: statefulsets, namespace: shop"),
        ("not: {rolloutFailed: Deployment/web}", "not: {rolloutFailed: web}"),
        ("completed: shop/job/once", "completed: once, namespace: shop"),
        ("gone: shop/svc/web", "gone: services, name: web, namespace: shop"),
        ("gone: [pods, shop/db-0]", "gone: pods, name: db-0, namespace: shop"),
        ("pending: shop/web", "pending: web, namespace: shop"),
        ("restarts: shop/deploy/web", "restarts: deployment/web, namespace: shop"),
        ("onePodEach: shop/cluster/pg", "onePodEach: cluster/pg, namespace: shop"),
        ("served: 'shop/web:8080'", "served: web.shop"),
        ("fasterThan: [default/web, 1]", "fasterThan: [web, 1]"),
    ],
)
def test_a_condition_takes_the_kind_and_namespace_in_its_name(short, full):
    drawn = _drawn_in_shop(f"goals: [always: {{{short}}}]")
    written = _scenario(f"goals: [always: {{{full}}}]")
    assert drawn.goals[0].predicate == written.goals[0].predicate


@pytest.mark.parametrize(
    ("prefix", "namespace"), [("kafka/main", "kafka"), ("kafka/kafka/main", "default")]
)
def test_a_custom_owner_of_pods_may_have_the_name_of_a_namespace(prefix, namespace):
    goal = names.Always("up", names.Running(prefix, 1, namespace))
    scenario = tiny(workload=[_object("Kafka", "main", "kafka")], goals=[goal])
    assert scenario.drawn(0).goals[0].predicate == names.Running("kafka/main", 1, "kafka")


@pytest.mark.parametrize(
    ("short", "full"),
    [
        (
            "scale: shop/sts/db, replicas: 2",
            "scale: db, kind: statefulsets, namespace: shop, replicas: 2",
        ),
        ("delete: service/web", "delete: web, kind: services"),
        ("rollBack: shop/deployment/web", "rollBack: web, namespace: shop"),
    ],
)
def test_a_step_takes_the_kind_and_namespace_in_its_name(short, full):
    drawn = _drawn_in_shop(f"script: [{{{short}, at: 1}}]")
    assert drawn.script == _scenario(f"script: [{{{full}, at: 1}}]").script


@pytest.mark.parametrize(
    ("text", "service", "port"),
    [
        ("shop/web", "web.shop", 80),
        ("rabbitmq:5672", "rabbitmq", 5672),
        ("shop/svc/web:8080", "web.shop", 8080),
        ("fd00::1", "fd00::1", 80),
    ],
)
def test_calls_take_a_namespace_and_a_port(text, service, port):
    assert _drawn_in_shop(f"calls: ['{text}']").calls == (names.Calls(service, port=port),)


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        ("calls: [web/health]", "the path of a URL as 'path'"),
        ("calls: ['http://web:80/']", "the path of a URL as 'path'"),
        ("calls: [{service: 'web:81', port: 82}]", "at odds with the port 82"),
        ("calls: ['web:81', 'web:82']\ngoals: [always: {served: 'web:81'}]", "give 'web'"),
        ("goals: [always: {ready: shop/web, namespace: other}]", "at odds with the namespace"),
        ("goals: [always: {completed: deployment/web}]", "one of the jobs"),
        ("script: [{delete: shop/nothing/web, at: 1}]", "NAMESPACE/KIND/NAME"),
    ],
)
def test_a_name_that_cannot_be_meant_is_refused(text, remedy):
    with pytest.raises(BrokenFile, match=remedy):
        _scenario(text)


@pytest.mark.slow
def test_a_step_that_does_not_end_is_reported_in_words_and_without_advice():
    script = "script: [{drainInTurn: [n1, n2], at: 1, patience: 0.5}]\nchaos: 3"
    (violation,) = _scenario(script, "{masters: 1, nodes: 2, dnsReplicas: 0}").run().violations
    assert violation.text == (
        "the step DrainInTurn 2 nodes was not carried out: "
        "it had not ended after its patience of 0.5 s"
    )
    assert violation.signature == "liveness: step DrainInTurn"
