"""The explanation of a failed goal has its trigger, its blockers and its changes, and no more.

The patterns are those of `test_causes`.
"""

import attrs
import pytest

from kactors.faults import (
    CloudOutage,
    DiskFull,
    Drop,
    Messages,
    OutOfMemory,
    PodDelay,
    PodPartition,
    StalledDisk,
    VolumeLost,
    VolumeStuck,
)
from kactors.scenario import (
    AllOf,
    Always,
    AnyOf,
    Apply,
    At,
    Bounce,
    Calls,
    Completed,
    Constant,
    Cordon,
    Crash,
    DeletePods,
    Drain,
    FasterThan,
    For,
    KillContainers,
    Leads,
    NodesReady,
    NoPodsDeleted,
    Not,
    Patch,
    Pending,
    Ready,
    Restarts,
    Running,
    Scale,
    Served,
    SetImage,
    StopActor,
    Topology,
    daemon_set,
    deployment,
    disruption_budget,
    job,
    service,
    stateful_set,
    zonal_disks,
)
from kactors.scenario.why.pods import explain_step
from kactors.scenario.workload import autoscaler, pod_template
from tests.scenario.why.planting import CLOUD, PLAIN, Clusters, asked, lines_of, matches
from tests.scenario.why.test_causes import (
    NOW,
    ON_N1,
    URGENT,
    USES_CLAIM,
    USES_SETTINGS,
    claim,
    delete,
    hook,
    other,
    pod,
    probe,
    requests,
)

pytestmark = pytest.mark.slow

ADDRESS = "10.96.0.20"
ONE_ZONE = attrs.evolve(PLAIN, zones=("zone-a",))
PREFERS_N1 = {
    "affinity": {
        "nodeAffinity": {
            "preferredDuringSchedulingIgnoredDuringExecution": [
                {
                    "weight": 100,
                    "preference": {
                        "matchExpressions": [
                            {"key": "kubernetes.io/hostname", "operator": "In", "values": ["n1"]}
                        ]
                    },
                }
            ]
        }
    }
}
OF_WEB = {"labelSelector": {"matchLabels": {"app": "web"}}, "topologyKey": "kubernetes.io/hostname"}
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PODS = DeletePods("default/app=web", start=At(5))
SETTINGS = other("ConfigMap", "settings", data={"mode": "a"})
USES_MODE = {
    "env": [{"name": "M", "valueFrom": {"configMapKeyRef": {"name": "settings", "key": "mode"}}}]
}
ADMISSION = "admissionregistration.k8s.io/v1"
OF_PODS = [
    {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
]


def web(replicas=1, make=deployment, behaviour=(), strategy=None, **spec):
    """Return a workload whose pods start at once."""
    template = pod_template("web", behaviour={"pull-seconds": 0, **dict(behaviour)}, **spec)
    return make("web", replicas, template=template, **({"strategy": strategy} if strategy else {}))


def with_spec(workload, **spec):
    return {**workload, "spec": {**workload["spec"], **spec}}


def failure(predicate, *parts, after=12, **more):
    """Ask for the explanation of a goal that is checked from a time on."""

    def question(_, outcome):
        return [lines_of(violation.explanation) for violation in outcome.violations]

    goal = Always("goal", predicate, after=after)
    return asked(question, *parts, goal, **{"until": after + 4, **more})


def unready(*parts, **more):
    return failure(Ready("web"), *parts, **more)


def unserved(*parts, spec=(), period_s=1, **more):
    """Ask about the calls from n2 to the Service web."""
    calls = Calls(ADDRESS, ["n2"], period_s=period_s)
    return failure(
        Served(ADDRESS), *parts, service("web", clusterIP=ADDRESS, **dict(spec)), calls, **more
    )


def rollout(**behaviour):
    return SetImage("web", image="web:2", behaviour=behaviour, at_s=5)


def not_rolled_out(*parts, **more):
    return failure(Ready("web", image="web:2"), *parts, **more)


def stuck_drain(*parts):
    def question(run, _):
        return [lines_of(explain_step(run.records, "Drain n1", run.clock.now_s))]

    return asked(question, *parts, Drain("n1", at_s=5), until=15)


def policy(**spec):
    return other("NetworkPolicy", "deny", "networking.k8s.io/v1", spec={"podSelector": {}, **spec})


def label(name, kind="nodes", **labels):
    return Patch(name, kind=kind, patch={"metadata": {"labels": labels}}, at_s=3)


def later(*objects):
    return Apply(objects, at_s=3)


LOST_NODES = {
    "the only replica": (unserved(web(**PREFERS_N1), Crash("n1", start=At(5)), after=65), ""),
    "not noticed yet": (unserved(web(**PREFERS_N1), Crash("n1", start=At(5))), ""),
    "all replicas": (unserved(web(2, **PREFERS_N1), Crash("n1", start=At(5)), after=65), ""),
    "the only node that fits": (unserved(web(**ON_N1), Crash("n1", start=At(5)), after=65), ""),
    "tolerated forever": (
        unready(
            web(tolerations=[{"operator": "Exists"}], **PREFERS_N1),
            Crash("n1", start=At(5)),
            after=65,
        ),
        "",
    ),
    "while the controllers are stopped": (
        failure(
            Running("web", 1),
            web(**PREFERS_N1),
            Crash("n1", start=At(5)),
            StopActor("m1/kube-controller-manager", **NOW),
        ),
        "",
    ),
    "not ready": (failure(NodesReady(), Crash("n1", start=At(5)), after=65), ""),
}
SCHEDULING = {
    "drained, with a selector": (unready(web(**ON_N1), Drain("n1", at_s=5)), ""),
    "too big, beside a cordoned node": (
        unready(web(container=requests("300")), Cordon("n2", at_s=1)),
        "",
    ),
    "too big for the node that it selects": (unready(web(container=requests("300"), **ON_N1)), ""),
    "label removed": (
        unready(
            Patch("n1", kind="nodes", patch={"metadata": {"labels": {"disk": "ssd"}}}, at_s=0),
            web(nodeSelector={"disk": "ssd"}),
            label("n1", disk=None),
            PODS,
        ),
        "",
    ),
    "tainted": (
        unready(
            web(**ON_N1),
            Patch(
                "n1",
                kind="nodes",
                patch={"spec": {"taints": [{"key": "old", "effect": "NoSchedule"}]}},
                at_s=3,
            ),
            PODS,
        ),
        "",
    ),
    "tainted from the start": (
        unready(
            web(**ON_N1),
            on=attrs.evolve(
                PLAIN, pools=(attrs.evolve(PLAIN.pools[0], taints=(("gpu", "", "NoSchedule"),)),)
            ),
        ),
        "",
    ),
    "scaled beyond its anti-affinity": (
        unready(
            web(2, affinity={"podAntiAffinity": {REQUIRED: [OF_WEB]}}),
            Scale("web", replicas=3, at_s=5),
        ),
        "",
    ),
    "spread over a cordoned node": (
        unready(
            web(
                2,
                topologySpreadConstraints=[
                    {"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule", **OF_WEB}
                ],
            ),
            Cordon("n2", at_s=3),
            Scale("web", replicas=4, at_s=5),
        ),
        "",
    ),
    "no scheduler": (
        unready(web(), StopActor("m1/kube-scheduler", start=At(4), end=For(99)), PODS),
        "",
    ),
    "no class for its template": (
        unready(
            with_spec(web(make=stateful_set), volumeClaimTemplates=[claim(storageClassName="fast")])
        ),
        "",
    ),
    "full disk": (unready(web(**ON_N1), DiskFull("n1", **NOW), after=30), ""),
    "preempted": (
        unready(
            URGENT,
            web(container=requests("3"), **ON_N1),
            Apply(
                pod(
                    "high",
                    nodeName="",
                    container=requests("3"),
                    priorityClassName="urgent",
                    **ON_N1,
                ),
                at_s=5,
            ),
        ),
        "",
    ),
    "forbidden to be pending": (failure(Not(Pending("web")), web(container=requests("300"))), ""),
}
REFUSALS = {
    "quota": (
        unready(web(), later(other("ResourceQuota", "q", spec={"hard": {"pods": "0"}})), PODS),
        "",
    ),
    "quota that needs requests": (
        unready(web(), later(other("ResourceQuota", "q", spec={"hard": {"cpu": "9"}})), PODS),
        "",
    ),
    "LimitRange": (
        unready(
            web(container=requests("2")),
            later(
                other(
                    "LimitRange",
                    "wide",
                    spec={"limits": [{"type": "Container", "min": {"cpu": "1m"}}]},
                ),
                other(
                    "LimitRange",
                    "narrow",
                    spec={
                        "limits": [
                            {
                                "type": "Container",
                                "min": {"cpu": "3"},
                                "defaultRequest": {"cpu": "3"},
                            }
                        ]
                    },
                ),
            ),
            PODS,
        ),
        "",
    ),
    "Pod Security": (
        unready(
            web(),
            label("default", "namespaces", **{"pod-security.kubernetes.io/enforce": "restricted"}),
            PODS,
        ),
        "",
    ),
    "no ServiceAccount": (unready(web(serviceAccountName="worker")), ""),
    "ServiceAccount deleted": (
        unready(
            other("ServiceAccount", "worker"),
            web(serviceAccountName="worker"),
            delete("worker", "serviceaccounts", at_s=3),
            PODS,
        ),
        "",
    ),
    "webhook": (
        unready(
            web(),
            later(
                other(
                    "ValidatingWebhookConfiguration",
                    "gate",
                    ADMISSION,
                    webhooks=[
                        {
                            "name": "gate.example.com",
                            "admissionReviewVersions": ["v1"],
                            "sideEffects": "None",
                            "rules": OF_PODS,
                            "clientConfig": {"service": {"name": "gate", "namespace": "default"}},
                        }
                    ],
                )
            ),
            PODS,
        ),
        "",
    ),
    "admission policy": (
        unready(
            web(),
            later(
                other(
                    "ValidatingAdmissionPolicy",
                    "none",
                    ADMISSION,
                    spec={
                        "matchConstraints": {"resourceRules": OF_PODS},
                        "validations": [{"expression": "false"}],
                    },
                ),
                other(
                    "ValidatingAdmissionPolicyBinding",
                    "none",
                    ADMISSION,
                    spec={"policyName": "none", "validationActions": ["Deny"]},
                ),
            ),
            PODS,
        ),
        "",
    ),
    "budget": (stuck_drain(web(**PREFERS_N1), disruption_budget("web", 1)), ""),
    "finalizer": (
        stuck_drain(pod() | {"metadata": {"name": "db", "finalizers": ["example.com/keep"]}}),
        "",
    ),
    "stuck volume": (
        stuck_drain(
            claim(),
            pod(nodeName="", **USES_CLAIM, **ON_N1),
            VolumeStuck("default/data", start=At(4), end=For(99)),
        ),
        "",
    ),
    "long hook": (stuck_drain(pod(container=hook(sleep={"seconds": 25}))), ""),
    "stalled etcd": (
        attrs.evolve(
            stuck_drain(StalledDisk("m1", start=At(4), end=For(99))),
            topology=Topology.of(1, 1, dns_replicas=0),
        ),
        "",
    ),
}
CONTAINERS = {
    "killed before it has started": (
        not_rolled_out(
            web(container=probe("liveness") | probe("readiness")),
            rollout(**{"up-seconds": 30}),
            after=20,
        ),
        "",
    ),
    "flaky liveness probe": (
        failure(
            Restarts("web"),
            web(behaviour={"liveness-failure": 1}, container=probe("liveness")),
            after=0,
            until=12,
        ),
        "",
    ),
    "out of memory": (
        not_rolled_out(
            web(
                container={"resources": {"limits": {"memory": "64Mi"}}}
                | probe("readiness", initialDelaySeconds=3)
            ),
            rollout(**{"memory-bytes": 10**9}),
            after=20,
        ),
        "",
    ),
    "killed by a fault, after an earlier one": (
        unready(
            web(),
            OutOfMemory("default/app=web", start=At(3)),
            KillContainers("default/app=web", start=At(20), end=For(99)),
            after=25,
        ),
        "",
    ),
    "cut off from its probes": (
        unready(
            web(container=probe("readiness")),
            PodPartition("default/app=web", spare_node=False, **NOW),
            after=15,
        ),
        "",
    ),
    "probe of a port without a name": (
        unready(web(container={"readinessProbe": {"httpGet": {"port": "http"}}})),
        "",
    ),
    "failing hook": (
        unready(web(container={"lifecycle": {"postStart": {"exec": {"command": ["false"]}}}})),
        "",
    ),
    "endless init container": (
        unready(
            web(
                behaviour={"run-seconds.setup": "never"},
                initContainers=[{"name": "setup", "image": "setup:1"}],
            )
        ),
        "",
    ),
    "ConfigMap deleted": (
        unready(
            SETTINGS, web(container=USES_SETTINGS), delete("settings", "configmaps", at_s=3), PODS
        ),
        "",
    ),
    "no key": (unready(SETTINGS | {"data": {}}, web(container=USES_MODE)), ""),
    "key removed": (
        unready(SETTINGS, web(container=USES_MODE), later(SETTINGS | {"data": {}}), PODS),
        "",
    ),
    "no Secret for a volume": (
        unready(web(volumes=[{"name": "tls", "secret": {"secretName": "tls"}}])),
        "",
    ),
    "never pulled": (
        unready(web(behaviour={"pull-seconds": 1}, container={"imagePullPolicy": "Never"})),
        "",
    ),
    "flaky registry": (unready(web(behaviour={"pull-seconds": 1, "pull-failure": 1})), ""),
    "root": (unready(web(securityContext={"runAsNonRoot": True, "runAsUser": 0})), ""),
    "lost volume": (
        unready(claim(), web(**USES_CLAIM), VolumeLost("default/data", start=At(0), end=For(99))),
        "",
    ),
    "volume of the old pod": (
        not_rolled_out(
            zonal_disks("disks", default=False),
            claim(storageClassName="disks"),
            web(**USES_CLAIM, **PREFERS_N1),
            Cordon("n1", at_s=14),
            attrs.evolve(rollout(), at_s=15),
            on=ONE_ZONE,
            after=30,
        ),
        "",
    ),
}
WORKLOADS = {
    "scaled to zero": (unserved(web(), Scale("web", replicas=0, at_s=5)), ""),
    "deleted": (unserved(web(), delete("web", "deployments")), ""),
    "held down by its autoscaler": (
        failure(
            Ready("web", 3), web(3, container=requests("100m")), autoscaler("web", 1, 2), after=20
        ),
        "",
    ),
    "paused": (
        not_rolled_out(web(), Patch("web", patch={"spec": {"paused": True}}, at_s=3), rollout()),
        "",
    ),
    "updated only on deletion": (
        not_rolled_out(
            with_spec(web(make=stateful_set), updateStrategy={"type": "OnDelete"}),
            attrs.evolve(rollout(), kind="statefulsets"),
        ),
        "",
    ),
    "recreated": (
        unserved(web(2, strategy={"type": "Recreate"}), rollout(**{"pull-seconds": 30})),
        "",
    ),
    "no controllers": (
        not_rolled_out(
            web(), StopActor("m1/kube-controller-manager", start=At(4), end=For(99)), rollout()
        ),
        "",
    ),
    "bare pod deleted": (failure(Running("db", 1), pod(), delete("db")), ""),
    "DaemonSet without a node": (
        failure(
            Running("agent", 1),
            daemon_set("agent", template=pod_template("agent", nodeSelector={"disk": "ssd"})),
        ),
        "",
    ),
    "Job out of time": (
        failure(Completed("work"), job("work", 1, seconds=30, activeDeadlineSeconds=5)),
        "",
    ),
    "Job suspended": (failure(Completed("work"), job("work", 1, suspend=True)), ""),
    "a pod was deleted and replaced long before": (
        unready(
            web(2),
            DeletePods("default/app=web?count=1", start=At(3)),
            KillContainers("default/app=web?count=1", start=At(15), end=For(99)),
            after=20,
        ),
        "",
    ),
    "a neighbour with its name as a prefix is broken": (
        failure(
            Running("web", 2),
            web(),
            deployment("web-api", 1, container=requests("300")),
            Crash("n1", start=At(5)),
            Crash("n2", start=At(5)),
        ),
        "",
    ),
    "equal deletions": (
        failure(
            NoPodsDeleted("coredns", namespace="kube-system"),
            DeletePods("kube-system/", start=At(5)),
            after=0,
            until=8,
            on=Topology.of(1, 2, detail="fast"),
        ),
        "",
    ),
    "only the part that fails": (
        failure(
            AllOf([Leads("etcd"), AnyOf([Leads("scheduler")])]),
            StopActor("m1/kube-scheduler", **NOW),
        ),
        "",
    ),
}
CALLS = {
    "ingress policy": (unserved(web(**ON_N1), later(policy(policyTypes=["Ingress"]))), ""),
    "selector changed": (
        unserved(
            web(),
            Patch("web", kind="services", patch={"spec": {"selector": {"app": "wbe"}}}, at_s=5),
        ),
        "",
    ),
    "port of the pods changed": (
        unserved(web(), later(web(container={"ports": [{"containerPort": 9090}]}))),
        "",
    ),
    "no readiness probe": (unserved(web(), rollout(**{"up-seconds": 30})), ""),
    "the only pod starts slowly": (
        unserved(
            web(behaviour={"up-seconds": 6}),
            DeletePods("default/app=web?count=1", start=At(10)),
            after=13,
        ),
        "",
    ),
    "all pods deleted": (
        unserved(
            web(behaviour={"pull-seconds": 6}, container={"imagePullPolicy": "Always"}),
            DeletePods("default/app=web", start=At(15)),
            after=16,
        ),
        "",
    ),
    "container killed": (
        unserved(
            web(2),
            KillContainers("default/app=web?count=1", start=At(12.5), end=For(3)),
            period_s=0.05,
        ),
        "",
    ),
    "no preStop hook": (
        unserved(
            web(2, behaviour={"stop-seconds": 0}),
            attrs.evolve(rollout(**{"up-seconds": 0}), at_s=12),
            period_s=0.01,
            until=18,
        ),
        "",
    ),
    "node rebooted": (
        unserved(web(**ON_N1), Bounce("n1", start=At(11), end=For(0.5)), period_s=0.2),
        "",
    ),
    "messages dropped": (
        unserved(web(**ON_N1), Drop(Messages(source="n2/*", target="n1/network"), **NOW)),
        "",
    ),
    "slow": (
        failure(
            FasterThan(ADDRESS, 0.1),
            web(**ON_N1),
            service("web", clusterIP=ADDRESS),
            Calls(ADDRESS, ["n2"]),
            PodDelay("default/app=web", Constant(0.1), **NOW),
        ),
        "",
    ),
    "no cloud": (
        failure(
            Served("web"),
            web(),
            service("web", type="LoadBalancer"),
            Calls("web", ["admin"]),
            CloudOutage(start=At(0), end=For(99)),
            on=CLOUD,
        ),
        "",
    ),
    "no load balancer any more": (
        failure(
            Served("web"),
            web(),
            service("web", type="LoadBalancer"),
            Calls("web", ["admin"]),
            Patch("web", kind="services", patch={"spec": {"type": "NodePort"}}, at_s=5),
            on=CLOUD,
        ),
        "",
    ),
}
FAILURES = {
    f"{group}: {name}": row
    for group, rows in [
        ("lost node", LOST_NODES),
        ("scheduling", SCHEDULING),
        ("refusal", REFUSALS),
        ("container", CONTAINERS),
        ("workload", WORKLOADS),
        ("call", CALLS),
    ]
    for name, row in rows.items()
}


@pytest.fixture(scope="module")
def clusters():
    with Clusters() as started:
        yield started


@pytest.mark.parametrize("name", FAILURES)
def test_the_explanation_of_a_failure_has_the_planted_cause_and_no_other(clusters, name):
    plant, *lines = FAILURES[name]

    answers = clusters.answers(plant)

    assert answers, "the goal has held"
    assert [answer for answer in answers if not matches(answer, lines)] == []
