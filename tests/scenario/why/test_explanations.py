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
    Delete,
    DeletePods,
    Drain,
    Eventually,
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
    Scenario,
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
from tests.scenario.why.planting import CLOUD, PLAIN, WITH_DNS, Clusters, asked, lines_of, matches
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


def without_dns(*parts):
    """Ask about the calls from n2 to the name web, after the node of the DNS has crashed."""
    workload = web(**ON_N1, tolerations=[{"key": "for", "operator": "Exists"}])
    called = workload, service("web"), Calls("web", ["n2"])
    return failure(Served("web"), *called, Crash("n3", start=At(5)), *parts, on=WITH_DNS)


def rollout(**behaviour):
    return SetImage("web", image="web:2", behaviour=behaviour, at_s=5)


def not_rolled_out(*parts, **more):
    return failure(Ready("web", image="web:2"), *parts, **more)


def stuck_drain(*parts):
    def question(run, _):
        (drain,) = (step for step in run.admin.aimed.values() if step.summary == "Drain n1")
        return [lines_of(explain_step(run.records, drain, run.clock.now_s))]

    return asked(question, *parts, Drain("n1", at_s=5), until=15)


def policy(**spec):
    return other("NetworkPolicy", "deny", "networking.k8s.io/v1", spec={"podSelector": {}, **spec})


def label(name, kind="nodes", **labels):
    return Patch(name, kind=kind, patch={"metadata": {"labels": labels}}, at_s=3)


def later(*objects):
    return Apply(objects, at_s=3)


def broken(replicas=1, make=deployment):
    """Return a second version of `web`, whose pods never start."""
    container = {"imagePullPolicy": "Never", "image": "web:2"}
    return web(replicas, make, behaviour={"pull-seconds": 1}, container=container)


def with_sidecar(workload, **container):
    template = workload["spec"]["template"]
    containers = [*template["spec"]["containers"], {"name": "side", "image": "side:1", **container}]
    return with_spec(workload, template=with_spec(template, containers=containers))


def sidecar(image):
    return {"initContainers": [{"name": "side", "image": image, "restartPolicy": "Always"}]}


def quota(pods):
    return other("ResourceQuota", "q", spec={"hard": {"pods": str(pods)}})


def asked_why(predicate, *parts):
    """Ask what ``kactors why web`` says after a goal has failed."""

    def question(run, _):
        return [lines_of(run.explanation_for("web"))]

    return asked(question, *parts, Always("goal", predicate), until=14)


APART = {"affinity": {"podAntiAffinity": {REQUIRED: [OF_WEB]}}}
KILLS = KillContainers("default/app=web?count=1", start=At(20), end=For(99))
KILLED = (
    "Trigger: the fault KillContainers(...) began",
    "Trigger: container web of pod web-* was killed...",
    "Blocker: pod web-* is running and not ready: CrashLoopBackOff: ...",
    "Blocker: because container web of pod web-* was killed",
)
APPLIED = (
    "Trigger: the step Apply * web began",
    "Trigger: kubernetes-admin changed ... of * web",
)
NEVER_PULLED = (
    "Blocker: pod web-* is pending: ErrImageNeverPull: ...",
    "Blocker: because kubernetes-admin changed *.imagePullPolicy from ... of * web",
    "Blocker: because the step Apply * web began",
)
PULL_IT = "Change: *.imagePullPolicy of * web: let the kubelet pull the image"
MORE_ROOM = "Change: spec.hard of ResourceQuota q: leave room for the pods, also during a rollout"
LONG_SECRET = "hunter2-" * 10
FAILING = pod_template("work", behaviour={"run-seconds": 1, "exit-code": 1}, restartPolicy="Never")
LATE_JOB = job("work", 1, seconds=30, activeDeadlineSeconds=5)
OF_OPERATOR = {
    "apiVersion": "x.io/v1",
    "kind": "Db",
    "name": "main",
    "uid": "u",
    "controller": True,
}

WRONG_PORT = other(
    "NetworkPolicy",
    "open",
    "networking.k8s.io/v1",
    spec={"podSelector": {}, "ingress": [{"ports": [{"port": 80}]}]},
)
LOST_NODES = {
    "the only replica": (
        unserved(web(**PREFERS_N1), Crash("n1", start=At(5)), after=65),
        "Trigger: the fault Crash('n1') began",
        "Trigger: host n1 was down",
        "Trigger: node n1 became not ready: Kubelet stopped posting node status",
        "Blocker: pod web-* stays on the lost node n1 for 300 s",
        "Blocker: because host n1 was down",
        "Blocker: Deployment web has only one replica",
        (
            "Change: spec.template.spec.tolerations of Deployment web: give "
            "node.kubernetes.io/unreachable fewer tolerationSeconds"
        ),
        "Change: spec.replicas of Deployment web: run two on different nodes",
    ),
    "not noticed yet": (
        unserved(web(**PREFERS_N1), Crash("n1", start=At(5))),
        "Trigger: the fault Crash('n1') began",
        "Trigger: host n1 was down",
        "Trigger: pod web-* on n1 did not answer (* in all)",
        "Blocker: pod web-* stays on n1, whose loss Kubernetes has not noticed yet",
        "Blocker: because host n1 was down",
    ),
    "all replicas": (
        unserved(web(2, **PREFERS_N1), Crash("n1", start=At(5)), after=65),
        "Trigger: the fault Crash('n1') began",
        "Trigger: host n1 was down",
        "Trigger: node n1 became not ready: Kubelet stopped posting node status",
        "Blocker: pod web-* stays on the lost node n1 for 300 s (* in all)",
        "Blocker: because host n1 was down",
        "Blocker: Deployment web has all its pods on node n1",
        (
            "Change: spec.template.spec.tolerations of Deployment web: give "
            "node.kubernetes.io/unreachable fewer tolerationSeconds"
        ),
        (
            "Change: spec.template.spec.topologySpreadConstraints of Deployment web: spread "
            "them over nodes"
        ),
    ),
    "the only node that fits": (
        unserved(web(**ON_N1), Crash("n1", start=At(5)), after=65),
        "Trigger: the fault Crash('n1') began",
        "Trigger: host n1 was down",
        "Trigger: node n1 became not ready: Kubelet stopped posting node status",
        "Blocker: pod web-* stays on the lost node n1 for 300 s, and fits no other node",
        "Blocker: because host n1 was down",
    ),
    "a StatefulSet": (
        unready(web(make=stateful_set, **PREFERS_N1), Crash("n1", start=At(5)), after=65),
        "Trigger: the fault Crash('n1') began",
        "Trigger: host n1 was down",
        "Trigger: node n1 became not ready: Kubelet stopped posting node status",
        (
            "Blocker: pod web-0 is not replaced until its kubelet has confirmed its end (start "
            "node n1 again; if it is permanently lost, delete its Node, or give it the taint "
            "node.kubernetes.io/out-of-service:NoExecute)"
        ),
        "Blocker: because host n1 was down",
    ),
    "tolerated forever": (
        unready(
            web(tolerations=[{"operator": "Exists"}], **PREFERS_N1),
            Crash("n1", start=At(5)),
            after=65,
        ),
        "Trigger: the fault Crash('n1') began",
        "Trigger: host n1 was down",
        "Trigger: node n1 became not ready: Kubelet stopped posting node status",
        "Blocker: pod web-* stays on the lost node n1 forever",
        "Blocker: because host n1 was down",
        (
            "Change: spec.template.spec.tolerations of Deployment web: give "
            "node.kubernetes.io/unreachable fewer tolerationSeconds"
        ),
    ),
    "while the controllers are stopped": (
        failure(
            Running("web", 1),
            web(**PREFERS_N1),
            Crash("n1", start=At(5)),
            StopActor("m1/kube-controller-manager", **NOW),
        ),
        "Trigger: the fault Crash('n1') began",
        "Trigger: host n1 was down",
        "Blocker: pod web-* stays on n1, whose loss Kubernetes has not noticed yet",
        "Blocker: because kube-controller-manager on m1 was stopped",
        "Blocker: because the fault StopActor('m1/kube-controller-manager') began",
    ),
    "not ready": (
        failure(NodesReady(), Crash("n1", start=At(5)), after=65),
        "Trigger: the fault Crash('n1') began",
        "Trigger: host n1 was down",
        "Trigger: node n1 became not ready: Kubelet stopped posting node status",
    ),
}
SCHEDULING = {
    "drained, with a selector": (
        unready(web(**ON_N1), Drain("n1", at_s=5)),
        "Trigger: the step Drain n1 began",
        "Trigger: kubernetes-admin evicted pod web-*",
        (
            "Blocker: pod web-* is pending: 0/2 nodes are available: 1 node(s) didn't match "
            "Pod's node affinity/selector, 1 node(s) were unschedulable"
        ),
        "Blocker: because kubernetes-admin cordoned node n1",
        "Blocker: because the step Drain n1 began",
        "Blocker: because on n2: node(s) didn't match Pod's node affinity/selector",
        (
            "Change: spec.template.spec.nodeSelector of Deployment web: let it select further "
            "nodes, or label some"
        ),
    ),
    "too big, beside a cordoned node": (
        unready(web(container=requests("300")), Cordon("n2", at_s=1)),
        "Blocker: pod web-* is pending: 0/2 nodes are available: 2 Insufficient cpu",
        "Blocker: because on n1 and n2: Insufficient cpu",
        (
            "Change: spec.template.spec.containers[0].resources.requests of Deployment web: "
            "request less, or add nodes"
        ),
    ),
    "too big for the node that it selects": (
        unready(web(container=requests("300"), **ON_N1)),
        (
            "Blocker: pod web-* is pending: 0/2 nodes are available: 1 Insufficient cpu, 1 "
            "node(s) didn't match Pod's node affinity/selector"
        ),
        "Blocker: because on n1: Insufficient cpu",
        (
            "Change: spec.template.spec.containers[0].resources.requests of Deployment web: "
            "request less, or add nodes"
        ),
    ),
    "label removed": (
        unready(
            Patch("n1", kind="nodes", patch={"metadata": {"labels": {"disk": "ssd"}}}, at_s=0),
            web(nodeSelector={"disk": "ssd"}),
            label("n1", disk=None),
            PODS,
        ),
        "Trigger: the fault DeletePods('default/app=web') began",
        "Trigger: a fault deleted pod web-*",
        (
            "Blocker: pod web-* is pending: 0/2 nodes are available: 2 node(s) didn't match "
            "Pod's node affinity/selector"
        ),
        "Blocker: because on n1 and n2: node(s) didn't match Pod's node affinity/selector",
        (
            "Blocker: because kubernetes-admin changed metadata.labels.disk from ssd to nothing "
            "of node n1"
        ),
        "Blocker: because the step Patch n1 began",
        (
            "Change: spec.template.spec.nodeSelector of Deployment web: let it select further "
            "nodes, or label some"
        ),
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
        "Trigger: the fault DeletePods('default/app=web') began",
        "Trigger: a fault deleted pod web-*",
        (
            "Blocker: pod web-* is pending: 0/2 nodes are available: 1 node(s) didn't match "
            "Pod's node affinity/selector, 1 node(s) had untolerated taint(s)"
        ),
        "Blocker: because it does not tolerate the taint old:NoSchedule of node n1",
        "Blocker: because kubernetes-admin gave node n1 the taint old:NoSchedule",
        "Blocker: because the step Patch n1 began",
        "Blocker: because on n2: node(s) didn't match Pod's node affinity/selector",
        (
            "Change: spec.template.spec.nodeSelector of Deployment web: let it select further "
            "nodes, or label some"
        ),
    ),
    "tainted from the start": (
        unready(
            web(**ON_N1),
            on=attrs.evolve(
                PLAIN, pools=(attrs.evolve(PLAIN.pools[0], taints=(("gpu", "", "NoSchedule"),)),)
            ),
        ),
        (
            "Blocker: pod web-* is pending: 0/2 nodes are available: 2 node(s) had untolerated "
            "taint(s)"
        ),
        "Blocker: because it does not tolerate the taint gpu:NoSchedule of node n1",
        "Change: spec.template.spec.tolerations of Deployment web: tolerate that taint",
    ),
    "scaled beyond its anti-affinity": (
        unready(
            web(2, affinity={"podAntiAffinity": {REQUIRED: [OF_WEB]}}),
            Scale("web", replicas=3, at_s=5),
        ),
        "Trigger: the step Scale web to 3 began",
        "Trigger: kubernetes-admin changed spec.replicas from 2 to 3 of Deployment web",
        (
            "Blocker: pod web-* is pending: 0/2 nodes are available: 2 node(s) didn't match pod "
            "anti-affinity rules"
        ),
        "Blocker: because on n1 and n2: node(s) didn't match pod anti-affinity rules",
        (
            "Change: spec.template.spec.affinity.podAntiAffinity of Deployment web: make it a "
            "preference, or add nodes"
        ),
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
        "Trigger: the step Scale web to 4 began",
        "Trigger: kubernetes-admin changed spec.replicas from 2 to 4 of Deployment web",
        (
            "Blocker: pod web-* is pending: 0/2 nodes are available: 1 node(s) didn't match pod "
            "topology spread constraints, 1 node(s) were unschedulable"
        ),
        "Blocker: because on n1: node(s) didn't match pod topology spread constraints",
        "Blocker: because kubernetes-admin cordoned node n2",
        "Blocker: because the step Cordon n2 began",
        (
            "Change: spec.template.spec.topologySpreadConstraints of Deployment web: use "
            "whenUnsatisfiable: ScheduleAnyway, or add nodes where they lack"
        ),
    ),
    "host port taken": (
        unready(web(3, container={"ports": [{"containerPort": 80, "hostPort": 80}]})),
        (
            "Blocker: pod web-* is pending: 0/2 nodes are available: 2 node(s) didn't have free "
            "ports for the requested pod ports"
        ),
        (
            "Blocker: because on n1 and n2: node(s) didn't have free ports for the requested "
            "pod ports"
        ),
        (
            "Change: spec.template.spec.containers[0].ports of Deployment web: use another "
            "hostPort, or add nodes"
        ),
    ),
    "no pod to be near": (
        unready(
            web(
                affinity={
                    "podAffinity": {
                        REQUIRED: [OF_WEB | {"labelSelector": {"matchLabels": {"app": "db"}}}]
                    }
                }
            )
        ),
        (
            "Blocker: pod web-* is pending: 0/2 nodes are available: 2 node(s) didn't match pod "
            "affinity rules"
        ),
        "Blocker: because on n1 and n2: node(s) didn't match pod affinity rules",
        (
            "Change: spec.template.spec.affinity.podAffinity of Deployment web: make it a "
            "preference, or run those pods"
        ),
    ),
    "no scheduler": (
        unready(web(), StopActor("m1/kube-scheduler", start=At(4), end=For(99)), PODS),
        "Trigger: the fault DeletePods('default/app=web') began",
        "Trigger: a fault deleted pod web-*",
        "Blocker: pod web-* is pending: no scheduler has looked at it yet",
        "Blocker: because kube-scheduler on m1 was stopped",
        "Blocker: because the fault StopActor('m1/kube-scheduler') began",
    ),
    "no class for its template": (
        unready(
            with_spec(web(make=stateful_set), volumeClaimTemplates=[claim(storageClassName="fast")])
        ),
        (
            "Blocker: pod web-0 is pending: PVC data-web-0 is not bound: "
            'storageclass.storage.k8s.io "fast" not found'
        ),
        (
            "Change: spec.volumeClaimTemplates[0].spec.storageClassName of StatefulSet web: "
            "create the StorageClass fast, check its provisioner, or name another class"
        ),
    ),
    "full disk": (
        unready(web(**ON_N1), DiskFull("n1", **NOW), after=30),
        "Trigger: the fault DiskFull('n1') began",
        "Trigger: the disk of n1 was full",
        (
            "Trigger: the kubelet of n1 ended pod web-*: The node was low on resource: "
            "ephemeral-storage. Threshold quantity..."
        ),
        (
            "Blocker: pod web-* is pending: 0/2 nodes are available: 1 node(s) didn't match "
            "Pod's node affinity/selector, 1 node(s) had untolerated taint(s)"
        ),
        (
            "Blocker: because it does not tolerate the taint "
            "node.kubernetes.io/disk-pressure:NoSchedule of node n1"
        ),
        (
            "Blocker: because the node controller gave node n1 the taint "
            "node.kubernetes.io/disk-pressure:NoSchedule"
        ),
        "Blocker: because the disk of n1 was full",
        "Blocker: because on n2: node(s) didn't match Pod's node affinity/selector",
        (
            "Change: spec.template.spec.nodeSelector of Deployment web: let it select further "
            "nodes, or label some"
        ),
    ),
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
        "Trigger: the step Apply Pod high began",
        (
            "Trigger: pod high of priority 1000 needed the resources of pod web-*, which has "
            "priority 0"
        ),
        "Trigger: the scheduler preempted pod web-* on node n1",
        (
            "Blocker: pod web-* is pending: 0/2 nodes are available: 1 Insufficient cpu, 1 "
            "node(s) didn't match Pod's node affinity/selector"
        ),
        "Blocker: because on n1: Insufficient cpu",
        "Blocker: because on n2: node(s) didn't match Pod's node affinity/selector",
        (
            "Change: spec.template.spec.containers[0].resources.requests of Deployment web: "
            "request less, or add nodes"
        ),
        (
            "Change: spec.template.spec.nodeSelector of Deployment web: let it select further "
            "nodes, or label some"
        ),
        (
            "Change: spec.priorityClassName of pod high: do not let it take the resources of "
            "pods with priority 0"
        ),
    ),
    "forbidden to be pending": (
        failure(Not(Pending("web")), web(container=requests("300"))),
        "Blocker: pod web-* is pending: 0/2 nodes are available: 2 Insufficient cpu",
        "Blocker: because on n1 and n2: Insufficient cpu",
        (
            "Change: spec.template.spec.containers[0].resources.requests of Deployment web: "
            "request less, or add nodes"
        ),
    ),
}
REFUSALS = {
    "quota": (
        unready(web(), later(other("ResourceQuota", "q", spec={"hard": {"pods": "0"}})), PODS),
        "Trigger: the fault DeletePods('default/app=web') began",
        "Trigger: a fault deleted pod web-*",
        (
            'Blocker: ReplicaSet web-* could not create a pod: Error creating: pods "web-*" is '
            "forbidden: exceeded quota: q, requested: pods=1, used: pods=0, limited: pods=0"
        ),
        "Blocker: because the step Apply ResourceQuota q began",
        "Change: spec.hard of ResourceQuota q: leave room for the pods, also during a rollout",
    ),
    "quota that needs requests": (
        unready(web(), later(other("ResourceQuota", "q", spec={"hard": {"cpu": "9"}})), PODS),
        "Trigger: the fault DeletePods('default/app=web') began",
        "Trigger: a fault deleted pod web-*",
        (
            'Blocker: ReplicaSet web-* could not create a pod: Error creating: pods "web-*" is '
            "forbidden: failed quota: q: must specify cpu for: web"
        ),
        "Blocker: because the step Apply ResourceQuota q began",
        "Change: spec.hard of ResourceQuota q: leave room for the pods, also during a rollout",
        ("Change: spec.template.spec.containers[0].resources of Deployment web: make them comply"),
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
        "Trigger: the fault DeletePods('default/app=web') began",
        "Trigger: a fault deleted pod web-*",
        (
            'Blocker: ReplicaSet web-* could not create a pod: Error creating: pods "web-*" is '
            "forbidden: minimum cpu usage per Container is 3, but request is 2"
        ),
        "Blocker: because the step Apply LimitRange wide, LimitRange narrow began",
        "Change: spec.limits[0].min of LimitRange narrow: let it admit the pods",
        ("Change: spec.template.spec.containers[0].resources of Deployment web: make them comply"),
    ),
    "Pod Security": (
        unready(
            web(),
            label("default", "namespaces", **{"pod-security.kubernetes.io/enforce": "restricted"}),
            PODS,
        ),
        "Trigger: the fault DeletePods('default/app=web') began",
        "Trigger: a fault deleted pod web-*",
        (
            'Blocker: ReplicaSet web-* could not create a pod: Error creating: pods "web-*" is '
            "forbidden: violates PodSecurity ..."
        ),
        (
            "Blocker: because kubernetes-admin changed "
            "metadata.labels.pod-security.kubernetes.io/enforce from nothing to restricted of "
            "Namespace default"
        ),
        "Blocker: because the step Patch default began",
        (
            "Change: metadata.labels[pod-security.kubernetes.io/enforce] of Namespace default: "
            "enforce a lower level"
        ),
        (
            "Change: spec.template.spec.containers[0].securityContext of Deployment web: set "
            "what the message lists"
        ),
    ),
    "no ServiceAccount": (
        unready(web(serviceAccountName="worker")),
        (
            'Blocker: ReplicaSet web-* could not create a pod: Error creating: pods "web-*" is '
            "forbidden: error looking up service account default/worker: serviceaccount "
            '"worker" not found'
        ),
        (
            "Change: spec.template.spec.serviceAccountName of Deployment web: create worker, or "
            "name another one"
        ),
    ),
    "ServiceAccount deleted": (
        unready(
            other("ServiceAccount", "worker"),
            web(serviceAccountName="worker"),
            delete("worker", "serviceaccounts", at_s=3),
            PODS,
        ),
        "Trigger: the fault DeletePods('default/app=web') began",
        "Trigger: a fault deleted pod web-*",
        (
            'Blocker: ReplicaSet web-* could not create a pod: Error creating: pods "web-*" is '
            "forbidden: error looking up service account default/worker: serviceaccount "
            '"worker" not found'
        ),
        "Blocker: because kubernetes-admin deleted ServiceAccount worker",
        "Blocker: because the step Delete worker began",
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
        "Trigger: the fault DeletePods('default/app=web') began",
        "Trigger: a fault deleted pod web-*",
        (
            "Blocker: ReplicaSet web-* could not create a pod: Error creating: Internal error "
            'occurred: failed calling webhook "gate.example.com": failed to call webhook: ...'
        ),
        "Blocker: because the step Apply ValidatingWebhookConfiguration gate began",
        (
            "Change: webhooks[0].failurePolicy of ValidatingWebhookConfiguration gate: make its "
            "server answer, or use Ignore"
        ),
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
        "Trigger: the fault DeletePods('default/app=web') began",
        "Trigger: a fault deleted pod web-*",
        (
            'Blocker: ReplicaSet web-* could not create a pod: Error creating: pods "web-*" is '
            "forbidden: ValidatingAdmissionPolicy 'none' with binding 'none' denied request: "
            "failed expression: false"
        ),
        (
            "Blocker: because the step Apply ValidatingAdmissionPolicy none, "
            "ValidatingAdmissionPolicyBinding none began"
        ),
        (
            "Change: spec.validations of ValidatingAdmissionPolicy none: let it admit the "
            "object, or make that comply"
        ),
    ),
    "budget": (
        stuck_drain(web(**PREFERS_N1), disruption_budget("web", 1)),
        "Trigger: the step Drain n1 began",
        (
            "Blocker: the step Drain n1 is refused: Cannot evict pod as it would violate the "
            "pod's disruption budget. The disruption budget web needs 1 healthy pods and has 1 "
            "currently"
        ),
        (
            "Change: spec.minAvailable of PodDisruptionBudget web: let it allow an eviction, or "
            "run more replicas"
        ),
    ),
    "budget with room, and a pending pod": (
        stuck_drain(web(3, **APART), disruption_budget("web", 2)),
        "Trigger: the step Drain n1 began",
        (
            "Blocker: the step Drain n1 is refused: Cannot evict pod as it would violate the "
            "pod's disruption budget. The disruption budget web needs 2 healthy pods and has 2 "
            "currently"
        ),
        (
            "Blocker: pod web-* is pending: 0/2 nodes are available: 2 node(s) didn't match pod "
            "anti-affinity rules"
        ),
        "Blocker: because on n1 and n2: node(s) didn't match pod anti-affinity rules",
        (
            "Change: spec.template.spec.affinity.podAntiAffinity of Deployment web: make it a "
            "preference, or add nodes"
        ),
    ),
    "finalizer": (
        stuck_drain(pod() | {"metadata": {"name": "db", "finalizers": ["example.com/keep"]}}),
        "Trigger: the step Drain n1 began",
        "Blocker: pod db is being deleted",
        "Change: metadata.finalizers of pod db: remove it, or run its controller",
    ),
    "stuck volume": (
        stuck_drain(
            claim(),
            pod(nodeName="", **USES_CLAIM, **ON_N1),
            VolumeStuck("default/data", start=At(4), end=For(99)),
        ),
        "Trigger: the step Drain n1 began",
        "Blocker: pod db is being deleted",
        "Blocker: because its volume has failed",
        "Blocker: because the fault VolumeStuck('default/data') began",
    ),
    "long hook": (
        stuck_drain(pod(container=hook(sleep={"seconds": 25}))),
        "Trigger: the step Drain n1 began",
        "Blocker: pod db is being deleted",
        "Change: spec.containers[0].lifecycle.preStop of pod db: shorten it",
    ),
    "stalled etcd": (
        attrs.evolve(
            stuck_drain(StalledDisk("m1", start=At(4), end=For(99))),
            topology=Topology.of(1, 1, dns_replicas=0),
        ),
        "Trigger: the step Drain n1 began",
        (
            "Blocker: the step Drain n1 is refused: Timeout: etcd has not answered a write: it "
            "may have happened, may happen yet, or never will"
        ),
        "Blocker: because the disk of m1 held etcd up",
        "Blocker: because the fault StalledDisk('m1') began",
    ),
}
CONTAINERS = {
    "killed before it has started": (
        not_rolled_out(
            web(container=probe("liveness") | probe("readiness")),
            rollout(**{"up-seconds": 30}),
            after=20,
        ),
        "Trigger: the step SetImage web began",
        "Trigger: kubernetes-admin changed ... of Deployment web",
        (
            "Blocker: pod web-* is running and not ready: CrashLoopBackOff: container web ended "
            "with Completed, exit code 0"
        ),
        (
            "Blocker: because the kubelet killed container web of pod web-*, as its liveness "
            "probe had failed"
        ),
        "Blocker: because Unhealthy: Liveness probe failed: ...",
        "Blocker: because container web has the behaviour up-seconds: 30",
        "Blocker: because kubernetes-admin changed ... of Deployment web",
        (
            "Change: spec.template.spec.containers[0].livenessProbe of Deployment web: let it "
            "wait for the start, with a startupProbe or a higher failureThreshold"
        ),
    ),
    "flaky liveness probe": (
        failure(
            Restarts("web"),
            web(behaviour={"liveness-failure": 1}, container=probe("liveness")),
            after=0,
            until=12,
        ),
        "Trigger: container web has the behaviour liveness-failure: 1",
        "Trigger: Unhealthy: Liveness probe failed: HTTP probe failed with statuscode: 503",
        (
            "Trigger: the kubelet killed container web of pod web-*, as its liveness probe had "
            "failed"
        ),
        (
            "Change: spec.template.metadata.annotations[behaviour.kactors.dev/liveness-failure] "
            "of Deployment web: fix the program that this behaviour stands for, or roll it "
            "back"
        ),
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
        "Trigger: the step SetImage web began",
        "Trigger: kubernetes-admin changed ... of Deployment web",
        (
            "Blocker: pod web-* is running and not ready: CrashLoopBackOff: container web ended "
            "with OOMKilled, exit code 137"
        ),
        "Blocker: because container web has the behaviour memory-bytes: 1000000000",
        "Blocker: because kubernetes-admin changed ... of Deployment web",
        (
            "Change: spec.template.spec.containers[0].resources.limits.memory of Deployment "
            "web: raise the limit, or use less memory"
        ),
    ),
    "killed by a fault, after an earlier one": (
        unready(
            web(),
            OutOfMemory("default/app=web", start=At(3)),
            KillContainers("default/app=web", start=At(20), end=For(99)),
            after=25,
        ),
        "Trigger: the fault KillContainers('default/app=web') began",
        "Trigger: container web of pod web-* was killed",
        (
            "Blocker: pod web-* is running and not ready: CrashLoopBackOff: container web ended "
            "with Error, exit code 137"
        ),
        "Blocker: because container web of pod web-* was killed",
    ),
    "cut off from its probes": (
        unready(
            web(container=probe("readiness")),
            PodPartition("default/app=web", spare_node=False, **NOW),
            after=15,
        ),
        "Trigger: the fault PodPartition('default/app=web') began",
        "Blocker: pod web-* is running and not ready: Unhealthy: Readiness probe failed: ...",
        "Blocker: because packets were lost or delayed in a pod's network",
        "Blocker: because the fault PodPartition('default/app=web') began",
    ),
    "probe of a port without a name": (
        unready(web(container={"readinessProbe": {"httpGet": {"port": "http"}}})),
        (
            "Blocker: pod web-* is running and not ready: Unhealthy: Readiness probe errored "
            "and resulted in unknown state: port http not found"
        ),
        (
            "Change: spec.template.spec.containers[0].readinessProbe of Deployment web: give it "
            "a port that the container declares"
        ),
    ),
    "failing hook": (
        unready(web(container={"lifecycle": {"postStart": {"exec": {"command": ["false"]}}}})),
        "Blocker: pod web-* is running and not ready: containers with unready status: [web]",
        "Blocker: because the postStart hook of container web of pod web-* failed",
        (
            "Change: spec.template.spec.containers[0].lifecycle.postStart of Deployment web: "
            "correct the hook"
        ),
    ),
    "endless init container": (
        unready(
            web(
                behaviour={"run-seconds.setup": "never"},
                initContainers=[{"name": "setup", "image": "setup:1"}],
            )
        ),
        "Blocker: pod web-* is pending: containers with unready status: [web]",
        "Blocker: because container setup has the behaviour run-seconds: never",
        (
            "Change: "
            "spec.template.metadata.annotations[behaviour.kactors.dev/run-seconds.setup] of "
            "Deployment web: fix the program that this behaviour stands for, or roll it back"
        ),
    ),
    "ConfigMap deleted": (
        unready(
            SETTINGS, web(container=USES_SETTINGS), delete("settings", "configmaps", at_s=3), PODS
        ),
        "Trigger: the fault DeletePods('default/app=web') began",
        "Trigger: a fault deleted pod web-*",
        'Blocker: pod web-* is pending: Failed: Error: configmap "settings" not found',
        "Blocker: because kubernetes-admin deleted ConfigMap settings",
        "Blocker: because the step Delete settings began",
    ),
    "no key": (
        unready(SETTINGS | {"data": {}}, web(container=USES_MODE)),
        (
            "Blocker: pod web-* is pending: Failed: Error: couldn't find key mode in ConfigMap "
            "default/settings"
        ),
        (
            "Change: spec.template.spec.containers[0].env[0].valueFrom.configMapKeyRef.key of "
            "Deployment web: add this key to settings, or name another one"
        ),
    ),
    "key removed": (
        unready(SETTINGS, web(container=USES_MODE), later(SETTINGS | {"data": {}}), PODS),
        "Trigger: the fault DeletePods('default/app=web') began",
        "Trigger: a fault deleted pod web-*",
        (
            "Blocker: pod web-* is pending: Failed: Error: couldn't find key mode in ConfigMap "
            "default/settings"
        ),
        (
            "Blocker: because kubernetes-admin changed data from {'mode': 'a'} to nothing of "
            "ConfigMap settings"
        ),
        "Blocker: because the step Apply ConfigMap settings began",
    ),
    "no Secret for a volume": (
        unready(web(volumes=[{"name": "tls", "secret": {"secretName": "tls"}}])),
        (
            'Blocker: pod web-* is pending: FailedMount: MountVolume.SetUp failed: secret "tls" '
            "not found in default"
        ),
        (
            "Change: spec.template.spec.volumes[0].secret.secretName of Deployment web: create "
            "tls, or name another one"
        ),
    ),
    "never pulled": (
        unready(web(behaviour={"pull-seconds": 1}, container={"imagePullPolicy": "Never"})),
        (
            'Blocker: pod web-* is pending: ErrImageNeverPull: Container image "web:1" is not '
            "present with pull policy of Never"
        ),
        (
            "Change: spec.template.spec.containers[0].imagePullPolicy of Deployment web: let "
            "the kubelet pull the image"
        ),
    ),
    "flaky registry": (
        unready(web(behaviour={"pull-seconds": 1, "pull-failure": 1})),
        'Blocker: pod web-* is pending: Failed: Failed to pull image "web:1": ...',
        "Blocker: because container web has the behaviour pull-failure: 1",
    ),
    "root": (
        unready(web(securityContext={"runAsNonRoot": True, "runAsUser": 0})),
        (
            "Blocker: pod web-* is pending: Failed: Error: container's runAsUser breaks "
            "non-root policy ..."
        ),
        (
            "Change: spec.template.spec.securityContext of Deployment web: give a runAsUser "
            "other than 0"
        ),
    ),
    "lost volume": (
        unready(claim(), web(**USES_CLAIM), VolumeLost("default/data", start=At(0), end=For(99))),
        "Trigger: the fault VolumeLost('default/data') began",
        "Trigger: its volume has failed",
        "Blocker: pod web-* is pending: FailedMount: MountVolume.SetUp failed: volume ...",
        "Blocker: because its volume has failed",
    ),
    "one volume for two nodes": (
        unready(
            zonal_disks("disks", default=False),
            claim(storageClassName="disks"),
            web(2, affinity={"podAntiAffinity": {REQUIRED: [OF_WEB]}}, **USES_CLAIM),
            on=ONE_ZONE,
            after=30,
        ),
        "Blocker: pod web-* is pending: FailedAttachVolume: Multi-Attach error for volume ...",
        ("Change: spec.replicas of Deployment web: run one replica, or use a ReadWriteMany volume"),
    ),
    "volume in another zone": (
        unready(
            zonal_disks("disks", default=False),
            claim(storageClassName="disks"),
            web(**USES_CLAIM, **PREFERS_N1),
            Drain("n1", at_s=14),
            after=25,
        ),
        "Trigger: the step Drain n1 began",
        "Trigger: kubernetes-admin evicted pod web-*",
        (
            "Blocker: pod web-* is pending: 0/2 nodes are available: 1 node(s) didn't match "
            "PersistentVolume's node affinity, 1 node(s) were unschedulable"
        ),
        "Blocker: because kubernetes-admin cordoned node n1",
        "Blocker: because the step Drain n1 began",
        "Blocker: because on n2: node(s) didn't match PersistentVolume's node affinity",
        (
            "Blocker: because the volume of PVC data needs a node with "
            "topology.kubernetes.io/zone In (zone-a)"
        ),
        (
            "Change: spec.storageClassName of PersistentVolumeClaim data: use a class whose "
            "volumes more nodes can reach, or add such a node"
        ),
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
        "Trigger: the step SetImage web began",
        (
            "Trigger: kubernetes-admin changed spec.template.spec.containers[web].image from "
            "web:1 to web:2 of Deployment web"
        ),
        "Blocker: pod web-* is pending: FailedAttachVolume: Multi-Attach error for volume ...",
        "Change: spec.strategy of Deployment web: use Recreate, or a ReadWriteMany volume",
    ),
}
WORKLOADS = {
    "scaled to zero": (
        unserved(web(), Scale("web", replicas=0, at_s=5)),
        "Trigger: the step Scale web to 0 began",
        "Trigger: kubernetes-admin changed spec.replicas from 1 to 0 of Deployment web",
        (
            "Trigger: the Deployment controller changed spec.replicas from 1 to 0 of ReplicaSet "
            "web-*"
        ),
        "Trigger: the ReplicaSet controller deleted pod web-*",
        "Blocker: Deployment web has 0 replicas",
        "Blocker: because kubernetes-admin changed spec.replicas from 1 to 0 of Deployment web",
        "Change: spec.replicas of Deployment web: raise it",
    ),
    "deleted": (
        unserved(web(), delete("web", "deployments")),
        "Trigger: the step Delete web began",
        "Trigger: kubernetes-admin deleted Deployment web",
        "Blocker: Deployment web no longer exists",
    ),
    "held down by its autoscaler": (
        failure(
            Ready("web", 3), web(3, container=requests("100m")), autoscaler("web", 1, 2), after=20
        ),
        "Blocker: HorizontalPodAutoscaler web keeps 2 replicas",
        "Change: spec.maxReplicas of HorizontalPodAutoscaler web: raise it",
    ),
    "paused": (
        not_rolled_out(web(), Patch("web", patch={"spec": {"paused": True}}, at_s=3), rollout()),
        "Trigger: the step SetImage web began",
        (
            "Trigger: kubernetes-admin changed spec.template.spec.containers[web].image from "
            "web:1 to web:2 of Deployment web"
        ),
        "Blocker: Deployment web is paused",
        (
            "Blocker: because kubernetes-admin changed spec.paused from nothing to True of "
            "Deployment web"
        ),
        "Blocker: because the step Patch web began",
        "Change: spec.paused of Deployment web: remove it",
    ),
    "updated only on deletion": (
        not_rolled_out(
            with_spec(web(make=stateful_set), updateStrategy={"type": "OnDelete"}),
            attrs.evolve(rollout(), kind="statefulsets"),
        ),
        "Trigger: the step SetImage web began",
        (
            "Trigger: kubernetes-admin changed spec.template.spec.containers[web].image from "
            "web:1 to web:2 of StatefulSet web"
        ),
        "Blocker: StatefulSet web keeps old pods in a rollout",
        "Change: spec.updateStrategy of StatefulSet web: use RollingUpdate without a partition",
    ),
    "recreated": (
        unserved(web(2, strategy={"type": "Recreate"}), rollout(**{"pull-seconds": 30})),
        "Trigger: the step SetImage web began",
        "Trigger: kubernetes-admin changed ... of Deployment web",
        (
            "Trigger: the Deployment controller changed spec.replicas from 2 to 0 of ReplicaSet "
            "web-*"
        ),
        "Trigger: the ReplicaSet controller deleted pod web-* (* in all)",
        'Blocker: pod web-* is pending: Pulling image "web:2" (* in all)',
        "Blocker: because container web has the behaviour pull-seconds: 30",
        "Blocker: because kubernetes-admin changed ... of Deployment web",
        "Blocker: Deployment web stops all its pods before it starts a new one",
        "Change: spec.strategy of Deployment web: use RollingUpdate with maxUnavailable: 0",
    ),
    "controllers cut off": (
        not_rolled_out(
            web(),
            Drop(
                Messages(source="m1/kube-controller-manager*", target="m1/kube-apiserver"),
                start=At(4),
                end=For(99),
            ),
            rollout(),
        ),
        "Trigger: the step SetImage web began",
        (
            "Trigger: kubernetes-admin changed spec.template.spec.containers[web].image from "
            "web:1 to web:2 of Deployment web"
        ),
        "Blocker: the controllers do not act on Deployment web",
        "Blocker: because kube-controller-manager on m1 was cut off",
        (
            "Blocker: because the fault Drop(Messages(source='m1/kube-controller-manager*', "
            "target='m1/kube-apiserver')) began"
        ),
    ),
    "no controllers": (
        not_rolled_out(
            web(), StopActor("m1/kube-controller-manager", start=At(4), end=For(99)), rollout()
        ),
        "Trigger: the step SetImage web began",
        (
            "Trigger: kubernetes-admin changed spec.template.spec.containers[web].image from "
            "web:1 to web:2 of Deployment web"
        ),
        "Blocker: the controllers do not act on Deployment web",
        "Blocker: because kube-controller-manager on m1 was stopped",
        "Blocker: because the fault StopActor('m1/kube-controller-manager') began",
    ),
    "bare pod deleted": (
        failure(Running("db", 1), pod(), delete("db")),
        "Trigger: the step Delete db began",
        "Trigger: kubernetes-admin deleted pod db",
        "Blocker: pod db has no controller that replaces it",
    ),
    "DaemonSet without a node": (
        failure(
            Running("agent", 1),
            daemon_set("agent", template=pod_template("agent", nodeSelector={"disk": "ssd"})),
        ),
        "Blocker: DaemonSet agent fits no node",
        "Change: spec.template.spec.nodeSelector of DaemonSet agent: let it fit one",
    ),
    "Job out of time": (
        failure(Completed("work"), job("work", 1, seconds=30, activeDeadlineSeconds=5)),
        "Blocker: Job work has given up: Job was active longer than specified deadline",
        "Change: spec.activeDeadlineSeconds of Job work: allow for more",
    ),
    "Job suspended": (
        failure(Completed("work"), job("work", 1, suspend=True)),
        "Blocker: Job work is suspended",
        "Change: spec.suspend of Job work: remove it",
    ),
    "a pod was deleted and replaced long before": (
        unready(
            web(2),
            DeletePods("default/app=web?count=1", start=At(3)),
            KillContainers("default/app=web?count=1", start=At(15), end=For(99)),
            after=20,
        ),
        "Trigger: the fault KillContainers('default/app=web?count=1') began",
        "Trigger: container web of pod web-* was killed",
        (
            "Blocker: pod web-* is running and not ready: CrashLoopBackOff: container web ended "
            "with Error, exit code 137"
        ),
        "Blocker: because container web of pod web-* was killed",
    ),
    "a neighbour with its name as a prefix is broken": (
        failure(
            Running("web", 1),
            web(),
            deployment("web-api", 1, container=requests("300")),
            Crash("n1", start=At(5)),
            Crash("n2", start=At(5)),
        ),
        "Trigger: the fault Crash('n2') began",
        "Trigger: host n2 was down",
        "Blocker: pod web-* stays on n2, whose loss Kubernetes has not noticed yet",
        "Blocker: because host n2 was down",
    ),
    "equal deletions": (
        failure(
            NoPodsDeleted("coredns", namespace="kube-system"),
            DeletePods("kube-system/", start=At(5)),
            after=0,
            until=8,
            on=Topology.of(1, 2, detail="fast"),
        ),
        "Trigger: the fault DeletePods('kube-system/') began",
        "Trigger: a fault deleted pod kube-system/coredns-* (* in all)",
    ),
    "only the part that fails": (
        failure(
            AllOf([Leads("etcd"), AnyOf([Leads("scheduler")])]),
            StopActor("m1/kube-scheduler", **NOW),
        ),
        "Trigger: the fault StopActor('m1/kube-scheduler') began",
        "Trigger: kube-scheduler on m1 was stopped",
    ),
}
HISTORIES = {
    "rolled back long before": (
        unready(web(2), later(broken(2)), Apply(web(2), at_s=8), KILLS, after=25),
        *KILLED,
    ),
    "scaled down after the loss": (
        unready(
            web(3),
            KillContainers("default/app=web", start=At(8), end=For(99)),
            Scale("web", replicas=2, at_s=12),
            after=18,
        ),
        *KILLED,
    ),
    "beside a drain that is refused": (
        unready(web(2, **APART), disruption_budget("web", 2), Drain("n1", at_s=5), KILLS, after=25),
        *KILLED,
    ),
    "never whole, and its lost pods replaced": (
        unready(web(3, **APART), PODS, after=20),
        "Blocker: pod web-* is pending: ...",
        "Blocker: because on n1 and n2: node(s) didn't match pod anti-affinity rules",
        "Change: *.podAntiAffinity of Deployment web: make it a preference, or add nodes",
    ),
    "scaled down in a stuck rollout": (
        not_rolled_out(web(3), Apply(broken(3), at_s=5), Scale("web", replicas=2, at_s=9)),
        *APPLIED,
        *NEVER_PULLED,
        PULL_IT,
    ),
    "an old pod replaced in a paused rollout": (
        not_rolled_out(
            web(),
            Patch("web", patch={"spec": {"paused": True}}, at_s=3),
            rollout(),
            DeletePods("default/app=web", start=At(7)),
            after=15,
        ),
        *WORKLOADS["paused"][1:],
    ),
    "killed in a paused rollout": (
        unserved(
            web(),
            Patch("web", patch={"spec": {"paused": True}}, at_s=3),
            rollout(),
            KILLS,
            after=25,
        ),
        *KILLED,
        "Blocker: Deployment web has only one replica",
        "Change: spec.replicas of Deployment web: run two on different nodes",
    ),
    "killed in a rollout with a partition": (
        unready(
            with_spec(web(2, stateful_set), updateStrategy={"rollingUpdate": {"partition": 1}}),
            SetImage("web", image="web:2", kind="statefulsets", at_s=5),
            KILLS,
            after=25,
        ),
        *KILLED,
    ),
    "a StatefulSet that does not roll back": (
        unready(
            web(2, stateful_set),
            Apply(broken(2, stateful_set), at_s=5),
            Apply(web(2, stateful_set), at_s=12),
            after=20,
        ),
        *APPLIED,
        "Trigger: the StatefulSet controller deleted pod web-1",
        *NEVER_PULLED,
        "Blocker: StatefulSet web does not update pod web-1 before that is ready",
        PULL_IT,
        "Change: spec.podManagementPolicy of StatefulSet web: use Parallel, or delete that pod",
    ),
    "a slow rollout": (
        not_rolled_out(with_spec(web(3), minReadySeconds=60), rollout(), after=15),
        "Trigger: the step SetImage web began",
        "Trigger: kubernetes-admin changed ... of Deployment web",
        "Blocker: Deployment web waits for 60 s after a new pod has become ready",
        "Change: spec.minReadySeconds of Deployment web: shorten it",
    ),
    "too few ready in a rollout": (
        unready(web(4), rollout(**{"pull-seconds": 30})),
        "Trigger: the step SetImage web began",
        "Trigger: kubernetes-admin changed ... of Deployment web",
        (
            "Trigger: the Deployment controller changed spec.replicas from 4 to 3 of ReplicaSet "
            "web-*"
        ),
        "Trigger: the ReplicaSet controller deleted pod web-*",
        'Blocker: pod web-* is pending: Pulling image "web:2" (2 in all)',
        "Blocker: because container web has the behaviour pull-seconds: 30",
        "Blocker: because kubernetes-admin changed ... of Deployment web",
        "Blocker: Deployment web stops pods before new ones are ready",
        "Change: spec.strategy of Deployment web: use RollingUpdate with maxUnavailable: 0",
    ),
    "a Secret in a long argument": (
        not_rolled_out(
            other("Secret", "token", stringData={"key": LONG_SECRET}),
            web(),
            later(web(container={"args": [LONG_SECRET]}, schedulerName="none")),
        ),
        "Trigger: the step Apply Deployment web began",
        "Trigger: kubernetes-admin changed *.args from nothing to ['<redacted key>'] and ...",
        "Blocker: pod web-* is pending: no scheduler has looked at it yet",
        "Blocker: because kubernetes-admin changed ...",
        "Change: *.schedulerName of Deployment web: name a scheduler that the cluster has",
    ),
    "asked why after restarts": (
        asked_why(
            Restarts("web"),
            web(2),
            DeletePods("default/app=web?count=1", start=At(3)),
            attrs.evolve(KILLS, start=At(10), end=For(1)),
        ),
        *KILLED[:2],
    ),
    "a finalizer": (
        asked_why(
            Running("db", 0),
            pod("web") | {"metadata": {"name": "web", "finalizers": ["example.com/keep"]}},
            delete("web"),
        ),
        "Trigger: the step Delete web began",
        "Trigger: kubernetes-admin deleted pod web",
        "Blocker: pod web is being deleted",
        "Change: metadata.finalizers of pod web: remove it, or run its controller",
    ),
    "killed before the kubelet has reported it": (
        failure(Running("web", 1), web(), KILLS, after=19, until=23),
        "Trigger: the fault KillContainers('default/app=web?count=1') began",
        "Trigger: container web of pod web-* was killed",
    ),
    "an unreported exit, on a host that was down before the pod came": (
        failure(
            Running("web", 1),
            Bounce("n1", start=At(1), end=For(2)),
            Apply([web(behaviour={"run-seconds": 10, "exit-code": 1}, **ON_N1)], at_s=15),
            after=20,
            until=30,
        ),
        "Trigger: the step Apply Deployment web began",
        "Trigger: container web has the behaviour run-seconds: 10",
        "Trigger: container web of pod web-* ended",
        (
            "Change: spec.template.metadata.annotations[behaviour.kactors.dev/run-seconds] of "
            "Deployment web: fix the program that this behaviour stands for, or roll it back"
        ),
    ),
    "a new image for a sidecar": (
        failure(
            Restarts("db"),
            pod(**sidecar("side:1")),
            Patch("db", kind="pods", patch={"spec": sidecar("side:2")}, at_s=6),
            after=0,
            until=25,
        ),
        "Trigger: the step Patch db began",
        (
            "Trigger: kubernetes-admin changed spec.initContainers[side].image from side:1 to "
            "side:2 of pod db"
        ),
        "Trigger: the kubelet stopped container side of pod db, as its image was changed",
    ),
}
KINDS = {
    "fewer replicas than have to run": (
        failure(Running("web", 3), web(2)),
        "Blocker: Deployment web has 2 replicas",
        "Change: spec.replicas of Deployment web: raise it",
    ),
    "a large second container": (
        unready(with_sidecar(web(container=requests("100m")), **requests("300"))),
        "Blocker: pod web-* is pending: 0/2 nodes are available: 2 Insufficient cpu",
        "Blocker: because on n1 and n2: Insufficient cpu",
        "Change: *.containers[1].resources.requests of Deployment web: request less, or add nodes",
    ),
    "a StatefulSet in the place of a Deployment": (
        unready(
            web(), delete("web", "deployments", at_s=3), Apply(broken(1, stateful_set), at_s=6)
        ),
        "Trigger: the step Apply StatefulSet web began",
        "Trigger: kubernetes-admin created StatefulSet web",
        NEVER_PULLED[0],
        "Blocker: because the step Apply StatefulSet web began",
        PULL_IT,
    ),
    "a DaemonSet with room for one pod": (
        unready(quota(1), daemon_set("web"), after=15),
        "Blocker: DaemonSet web could not create a pod: ... exceeded quota: ...",
        MORE_ROOM,
    ),
    "a ReplicationController without room": (
        failure(
            Running("web", 1),
            quota(0),
            other("ReplicationController", "web", spec={"template": pod_template("web")}),
        ),
        "Blocker: ReplicationController web could not create a pod: ... exceeded quota: ...",
        MORE_ROOM,
    ),
    "a pod of an operator": (
        failure(
            Running("db", 1),
            pod() | {"metadata": {"name": "db", "ownerReferences": [OF_OPERATOR]}},
            delete("db"),
        ),
        "Trigger: the step Delete db began",
        "Trigger: kubernetes-admin deleted pod db",
        "Blocker: Db main has not replaced pod db",
    ),
    "a Job with some completions": (
        failure(Completed("work"), job("work", 6, parallelism=1, seconds=3), after=15),
        "Blocker: pod work-* is still running",
        "Blocker: because container work has the behaviour run-seconds: 3",
    ),
    "a Job that always fails": (
        failure(
            Completed("work"), with_spec(job("work", 1), backoffLimit=0, template=FAILING), after=15
        ),
        "Trigger: container work has the behaviour exit-code: 1",
        "Trigger: container work of pod work-* ended with Error, exit code 1",
        "Blocker: Job work has given up: Job has reached the specified backoff limit",
        "Change: *exit-code] of Job work: fix the program that this behaviour stands for, ...",
    ),
    "a Job out of time while it runs": (
        failure(Completed("work"), with_spec(LATE_JOB, activeDeadlineSeconds=15), after=20),
        *WORKLOADS["Job out of time"][1:],
    ),
    "a CronJob out of time": (
        failure(
            Running("nightly", 1),
            other(
                "CronJob",
                "nightly",
                "batch/v1",
                spec={"schedule": "* * * * *", "jobTemplate": {"spec": LATE_JOB["spec"]}},
            ),
            after=80,
        ),
        "Blocker: CronJob nightly has given up: Job was active longer than specified deadline",
        "Change: spec.jobTemplate.spec.activeDeadlineSeconds of CronJob nightly: allow for more",
    ),
}
DNS_HOST_DOWN = ("Trigger: the fault Crash('n3') began", "Trigger: host n3 was down")
NOT_RESOLVED = (
    "Trigger: pod kube-system/coredns-* on n3 did not answer",
    "Trigger: the name web was not resolved (2 in all)",
)
DNS_BLOCKERS = (
    "Blocker: pod kube-system/coredns-* stays on n3, whose loss Kubernetes has not noticed yet",
    "Blocker: because host n3 was down",
)
CALLS = {
    "ingress policy": (
        unserved(web(**ON_N1), later(policy(policyTypes=["Ingress"]))),
        "Trigger: the step Apply NetworkPolicy deny began",
        "Blocker: NetworkPolicy deny forbids the call to pod web-* (* in all)",
        "Blocker: because the step Apply NetworkPolicy deny began",
        "Change: spec.ingress of NetworkPolicy deny: allow this client and port 8080",
    ),
    "default policy, and one with the wrong port": (
        unserved(web(**ON_N1), later(policy(policyTypes=["Ingress"]), WRONG_PORT)),
        "Trigger: the step Apply NetworkPolicy deny, NetworkPolicy open began",
        "Blocker: the NetworkPolicies deny and open forbid the call to pod web-* (2 in all)",
        "Blocker: because the step Apply NetworkPolicy deny, NetworkPolicy open began",
        "Change: spec.ingress of NetworkPolicy open: allow this client and port 8080",
    ),
    "allowing policy deleted": (
        unserved(
            web(**ON_N1),
            policy(policyTypes=["Ingress"]),
            with_spec(WRONG_PORT, ingress=[{}]),
            Delete("open", kind="networkpolicies", at_s=5),
        ),
        "Trigger: the step Delete open began",
        "Trigger: kubernetes-admin deleted NetworkPolicy open",
        "Trigger: NetworkPolicy deny forbids the call to pod web-* (2 in all)",
    ),
    "allowing policy of a headless Service deleted": (
        failure(
            Served("web"),
            web(**ON_N1),
            service("web", clusterIP="None"),
            Calls("web", ["n2"], port=8080, period_s=1),
            policy(policyTypes=["Ingress"]),
            with_spec(WRONG_PORT, ingress=[{}]),
            Delete("open", kind="networkpolicies", at_s=5),
            on=attrs.evolve(PLAIN, dns_replicas=1),
        ),
        "Trigger: the step Delete open began",
        "Trigger: kubernetes-admin deleted NetworkPolicy open",
        "Trigger: NetworkPolicy deny forbids the call to pod web-* (2 in all)",
    ),
    "allowing policy deleted, and an unrelated one applied": (
        unserved(
            web(**ON_N1),
            policy(policyTypes=["Ingress"]),
            with_spec(WRONG_PORT, ingress=[{}]),
            Delete("open", kind="networkpolicies", at_s=5),
            Apply([WRONG_PORT | {"metadata": {"name": "metrics"}}], at_s=8),
        ),
        "Trigger: the step Delete open began",
        "Trigger: kubernetes-admin deleted NetworkPolicy open",
        "Trigger: the NetworkPolicies deny and metrics forbid the call to pod web-* (2 in all)",
    ),
    "policy for clients outside deleted": (
        failure(
            Served("web"),
            web(**ON_N1),
            service("web", type="LoadBalancer", externalTrafficPolicy="Local"),
            Calls("web", ["admin"]),
            policy(policyTypes=["Ingress"]),
            with_spec(WRONG_PORT, ingress=[{"from": [{"ipBlock": {"cidr": "192.0.2.0/24"}}]}]),
            Delete("open", kind="networkpolicies", at_s=20),
            on=CLOUD,
            after=24,
        ),
        "Trigger: the step Delete open began",
        "Trigger: kubernetes-admin deleted NetworkPolicy open",
        "Trigger: NetworkPolicy deny forbids the call to pod web-* (2 in all)",
    ),
    "allowing policy deleted, and the default deleted and applied again": (
        unserved(
            web(**ON_N1),
            policy(policyTypes=["Ingress"]),
            with_spec(WRONG_PORT, ingress=[{}]),
            Delete("open", kind="networkpolicies", at_s=2),
            Delete("deny", kind="networkpolicies", at_s=3),
            Apply([policy(policyTypes=["Ingress"])], at_s=9),
        ),
        "Trigger: the step Apply NetworkPolicy deny began",
        "Blocker: NetworkPolicy deny forbids the call to pod web-* (2 in all)",
        "Blocker: because the step Apply NetworkPolicy deny began",
        "Change: spec.ingress of NetworkPolicy deny: allow this client and port 8080",
    ),
    "allowing policy deleted, and its successor spoiled": (
        unserved(
            web(**ON_N1),
            policy(policyTypes=["Ingress"]),
            with_spec(WRONG_PORT, ingress=[{}]),
            Delete("open", kind="networkpolicies", at_s=2),
            later(with_spec(WRONG_PORT, ingress=[{}])),
            Apply([WRONG_PORT], at_s=9),
        ),
        "Trigger: the step Apply NetworkPolicy open began",
        (
            "Trigger: kubernetes-admin changed spec.ingress[0].ports from nothing to [{'port': "
            "80, 'protocol': 'TCP'}] of NetworkPolicy open"
        ),
        "Blocker: the NetworkPolicies deny and open forbid the call to pod web-* (2 in all)",
        (
            "Blocker: because kubernetes-admin changed spec.ingress[0].ports from nothing to "
            "[{'port': 80, 'protocol': 'TCP'}] of NetworkPolicy open"
        ),
        "Change: spec.ingress of NetworkPolicy open: allow this client and port 8080",
    ),
    "allowing policy deleted in the foreground": (
        unserved(
            web(**ON_N1),
            policy(policyTypes=["Ingress"]),
            with_spec(WRONG_PORT, ingress=[{}]),
            Delete("open", kind="networkpolicies", propagation="Foreground", at_s=5),
        ),
        "Trigger: the step Delete open began",
        "Trigger: kubernetes-admin deleted NetworkPolicy open",
        "Trigger: NetworkPolicy deny forbids the call to pod web-* (2 in all)",
    ),
    "allowing policy deleted, and applied again during the call": (
        unserved(
            web(**ON_N1),
            policy(policyTypes=["Ingress"]),
            with_spec(WRONG_PORT, ingress=[{}]),
            Delete("open", kind="networkpolicies", at_s=5),
            Apply([with_spec(WRONG_PORT, ingress=[{}])], at_s=13.2),
        ),
        "Trigger: the step Delete open began",
        "Trigger: kubernetes-admin deleted NetworkPolicy open",
        "Trigger: NetworkPolicy deny forbids the call to pod web-*",
    ),
    "policy for another port deleted": (
        unserved(
            web(**ON_N1),
            policy(policyTypes=["Ingress"]),
            WRONG_PORT,
            Delete("open", kind="networkpolicies", at_s=5),
        ),
        "Blocker: NetworkPolicy deny forbids the call to pod web-* (2 in all)",
        "Change: spec.ingress of NetworkPolicy deny: allow this client and port 8080",
    ),
    "allowing policy deleted before the default came": (
        unserved(
            web(**ON_N1),
            with_spec(WRONG_PORT, ingress=[{}]),
            Delete("open", kind="networkpolicies", at_s=1),
            later(policy(policyTypes=["Ingress"])),
        ),
        "Trigger: the step Apply NetworkPolicy deny began",
        "Blocker: NetworkPolicy deny forbids the call to pod web-* (2 in all)",
        "Blocker: because the step Apply NetworkPolicy deny began",
        "Change: spec.ingress of NetworkPolicy deny: allow this client and port 8080",
    ),
    "DNS lost alone": (
        without_dns(),
        *DNS_HOST_DOWN,
        *NOT_RESOLVED,
        *DNS_BLOCKERS,
    ),
    "DNS lost with the node of the pod": (
        without_dns(Crash("n1", start=At(5))),
        "Trigger: the fault Crash('n1') began",
        "Trigger: host n1 was down",
        *DNS_HOST_DOWN,
        "Trigger: pod web-* on n1 would not have answered either",
        *NOT_RESOLVED,
        "Blocker: pod web-* stays on n1, whose loss Kubernetes has not noticed yet",
        "Blocker: because host n1 was down",
        *DNS_BLOCKERS,
    ),
    "DNS lost, and no pod left": (
        without_dns(Scale("web", replicas=0, at_s=3)),
        "Trigger: the step Scale web to 0 began",
        "Trigger: kubernetes-admin changed spec.replicas from 1 to 0 of Deployment web",
        "Trigger: the Deployment controller changed spec.replicas from 1 to 0 of ReplicaSet web-*",
        "Trigger: the ReplicaSet controller deleted pod web-*",
        *DNS_HOST_DOWN,
        *NOT_RESOLVED,
        "Blocker: Deployment web has 0 replicas",
        "Blocker: because kubernetes-admin changed spec.replicas from 1 to 0 of Deployment web",
        *DNS_BLOCKERS,
        "Change: spec.replicas of Deployment web: raise it",
    ),
    "selector changed": (
        unserved(
            web(),
            Patch("web", kind="services", patch={"spec": {"selector": {"app": "wbe"}}}, at_s=5),
        ),
        "Trigger: the step Patch web began",
        "Trigger: kubernetes-admin changed spec.selector.app from web to wbe of Service web",
        "Blocker: no address behind Service web: it selects no pod (* in all)",
        (
            "Blocker: because kubernetes-admin changed spec.selector.app from web to wbe of "
            "Service web"
        ),
        "Change: spec.selector of Service web: give it the labels of the pods",
    ),
    "port of the pods changed": (
        unserved(web(), later(web(container={"ports": [{"containerPort": 9090}]}))),
        "Trigger: the step Apply Deployment web began",
        (
            "Trigger: kubernetes-admin changed "
            "spec.template.spec.containers[web].ports[0].containerPort from 8080 to 9090 of "
            "Deployment web"
        ),
        "Blocker: pod web-* on n2 does not listen on port 8080 (* in all)",
        (
            "Blocker: because kubernetes-admin changed "
            "spec.template.spec.containers[web].ports[0].containerPort from 8080 to 9090 of "
            "Deployment web"
        ),
        (
            "Change: spec.template.spec.containers[0].ports of Deployment web: declare the "
            "Service's targetPort"
        ),
    ),
    "no readiness probe": (
        unserved(web(), rollout(**{"up-seconds": 30})),
        "Trigger: the step SetImage web began",
        "Trigger: kubernetes-admin changed ... of Deployment web",
        "Blocker: pod web-* on n1 got calls before it listened on port 8080 (* in all)",
        "Blocker: because container web has the behaviour up-seconds: 30",
        "Blocker: because kubernetes-admin changed ... of Deployment web",
        "Change: spec.template.spec.containers[0].readinessProbe of Deployment web: add one",
    ),
    "the only pod starts slowly": (
        unserved(
            web(behaviour={"up-seconds": 6}),
            DeletePods("default/app=web?count=1", start=At(10)),
            after=13,
        ),
        "Trigger: the fault DeletePods('default/app=web?count=1') began",
        "Trigger: a fault deleted pod web-*",
        "Blocker: pod web-* on n2 got calls before it listened on port 8080 (* in all)",
        "Blocker: because container web has the behaviour up-seconds: 6",
        "Blocker: Deployment web has only one replica",
        "Change: spec.replicas of Deployment web: run two on different nodes",
    ),
    "all pods deleted": (
        unserved(
            web(behaviour={"pull-seconds": 6}, container={"imagePullPolicy": "Always"}),
            DeletePods("default/app=web", start=At(15)),
            after=16,
        ),
        "Trigger: the fault DeletePods('default/app=web') began",
        "Trigger: a fault deleted pod web-*",
        "Blocker: pod web-* is pending: containers with unready status: [web]",
    ),
    "container killed": (
        unserved(
            web(2),
            KillContainers("default/app=web?count=1", start=At(12.5), end=For(3)),
            period_s=0.05,
        ),
        "Trigger: the fault KillContainers('default/app=web?count=1') began",
        "Trigger: container web of pod web-* was killed",
        "Trigger: pod web-* on n2 refused the call",
    ),
    "no preStop hook": (
        unserved(
            web(2, behaviour={"stop-seconds": 0}),
            attrs.evolve(rollout(**{"up-seconds": 0}), at_s=12),
            period_s=0.01,
            until=18,
        ),
        "Trigger: the step SetImage web began",
        "Trigger: kubernetes-admin changed ... of Deployment web",
        (
            "Trigger: the Deployment controller changed spec.replicas from 2 to 1 of ReplicaSet "
            "web-*"
        ),
        "Trigger: the ReplicaSet controller deleted pod web-*",
        "Blocker: the proxy of n2 still sent calls to the deleted pod web-* (* in all)",
        "Blocker: because the ReplicaSet controller deleted pod web-*",
        (
            "Blocker: pod web-* on n2 had stopped, but the proxy of n2 still sent calls to it "
            "(* in all)"
        ),
        "Blocker: because the ReplicaSet controller deleted pod web-*",
        (
            "Change: spec.template.spec.containers[0].lifecycle.preStop of Deployment web: let "
            "the pod serve on, with `sleep: {seconds: 5}`"
        ),
    ),
    "node rebooted": (
        unserved(web(**ON_N1), Bounce("n1", start=At(11), end=For(0.5)), period_s=0.2),
        "Trigger: the fault Bounce('n1') began",
        "Trigger: host n1 was down until 11.5 s",
        "Trigger: container web of pod web-* was lost with its host",
        "Trigger: pod web-* no longer had its address on n1 (* in all)",
        "Blocker: pod web-* is running and not ready: containers with unready status: [web]",
        "Blocker: because container web of pod web-* was lost with its host",
    ),
    "messages dropped": (
        unserved(web(**ON_N1), Drop(Messages(source="n2/*", target="n1/network"), **NOW)),
        "Trigger: the fault Drop(Messages(source='n2/*', target='n1/network')) began",
        "Trigger: messages were withheld",
        "Trigger: pod web-* on n1 did not answer (* in all)",
    ),
    "slow": (
        failure(
            FasterThan(ADDRESS, 0.1),
            web(**ON_N1),
            service("web", clusterIP=ADDRESS),
            Calls(ADDRESS, ["n2"]),
            PodDelay("default/app=web", Constant(0.1), **NOW),
        ),
        "Trigger: the fault PodDelay('default/app=web', Constant(seconds=0.1)) began",
        "Trigger: packets were lost or delayed in a pod's network",
        "Trigger: pod web-* on n1 answered after 0.2 s",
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
        "Trigger: the fault CloudOutage() began",
        "Trigger: the cloud failed",
        "Trigger: Service web had no load balancer (* in all)",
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
        "Trigger: the step Patch web began",
        (
            "Trigger: kubernetes-admin changed spec.allocateLoadBalancerNodePorts from True to "
            "nothing and spec.type from LoadBalancer to NodePort of Service web"
        ),
        "Blocker: Service web had no load balancer (* in all)",
        (
            "Blocker: because kubernetes-admin changed spec.allocateLoadBalancerNodePorts from "
            "True to nothing and spec.type from LoadBalancer to NodePort of Service web"
        ),
        "Change: spec.type of Service web: use LoadBalancer",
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
        ("history", HISTORIES),
        ("kind", KINDS),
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


def test_a_step_that_has_found_no_host_is_not_explained_by_a_later_one_of_its_kind():
    script = [Drain("@pod:default/app=none", at_s=1, patience_s=2), Drain("n1", at_s=4)]

    outcome = Scenario(name="drains", topology=PLAIN, script=script, chaos_s=8).run(0)

    (violation,) = outcome.violations
    assert "@pod:default/app=none was not carried out" in violation.text
    assert not violation.explanation


def test_an_update_of_many_fields_is_told_by_the_one_that_matters():
    container = {"name": "web", "image": "web:2", **USES_SETTINGS}
    template = {"spec": {"containers": [container]}}
    patch = {"spec": {"minReadySeconds": 1, "strategy": {"type": "Recreate"}, "template": template}}
    patch["spec"]["strategy"]["rollingUpdate"] = None

    outcome = Scenario(
        name="release",
        topology=PLAIN,
        workload=[deployment("web", 1)],
        script=[Patch("web", patch=patch, at_s=1)],
        goals=[Eventually("it is ready", Ready("web"), within=1, after=12)],
        chaos_s=15,
    ).run(0)

    lines = lines_of(outcome.violations[0].explanation)
    assert "changed spec.template.spec.containers[web].envFrom from nothing" in lines
