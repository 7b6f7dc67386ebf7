"""Explanations are true: each cause is planted alone, and the whole explanation is compared.

Some rows add a bystander, such as a fault of another pod, which must not be blamed. In an expected
text, ``*`` stands for the rest of a word, and ``...`` for the rest of a component's own message.
"""

import attrs
import pytest

from kactors.actors import Address
from kactors.actors.requester import HostRequester
from kactors.api.kubelet_requests import ShutDown
from kactors.cluster.traffic import Call, CallOutcome
from kactors.faults import (
    ClockJump,
    DiskFull,
    Loss,
    OutOfMemory,
    Partition,
    Pause,
    PodLoss,
)
from kactors.node.proxy.dataplane import Attempt
from kactors.node.proxy.obstacle import Obstacle, Stop
from kactors.scenario import (
    Always,
    Apply,
    At,
    Bounce,
    Calls,
    Constant,
    Cordon,
    Crash,
    Cut,
    Delay,
    Delete,
    DeletePods,
    Drain,
    For,
    KillContainers,
    Patch,
    Reboot,
    Reset,
    Running,
    Scale,
    Served,
    SetImage,
    StopActor,
    Uncordon,
    deployment,
    service,
    stateful_set,
    zonal_disks,
)
from kactors.scenario.report.answer import answer_of
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.runner.outcome import Violation
from kactors.scenario.runner.timeline import Overload
from kactors.scenario.why.calls import api_problem
from kactors.scenario.why.connections import FailedConnection
from kactors.scenario.why.nodes import lasting_pressure
from kactors.scenario.why.records import Author
from kactors.scenario.why.refusals import refusal_text
from kactors.scenario.why.unready import problem_of
from kactors.scenario.workload import autoscaler, pod_template
from tests.scenario.why.planting import (
    CLOUD,
    PLAIN,
    THREE_MASTERS,
    WITH_DNS,
    Clusters,
    asked,
    deletions,
    fate,
    lost_calls,
    matches,
    restart,
    text_of,
    text_of_call,
)

pytestmark = pytest.mark.slow

NOW = {"start": At(5), "end": For(200)}
BRIEFLY = {"start": At(5), "end": For(1)}


def template_of(name, behaviour=(), **spec):
    """Return a template of pods that start at once, by default on n1."""
    return pod_template(
        name, behaviour={"pull-seconds": 0, **dict(behaviour)}, **{"nodeName": "n1", **spec}
    )


def pod(name="db", namespace="default", **spec):
    template = template_of(name, **spec)
    metadata = {**template["metadata"], "name": name, "namespace": namespace}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]}


def pending(**spec):
    return pod(nodeName="", **spec)


def database(**spec):
    """Return a StatefulSet whose only pod is db-0 on n1."""
    return stateful_set("db", 1, template=template_of("db", **spec))


def other(kind, name, api="v1", **fields):
    return {"apiVersion": api, "kind": kind, "metadata": {"name": name}, **fields}


def requests(cpu):
    return {"resources": {"requests": {"cpu": cpu}}}


def probe(kind, **fields):
    return {f"{kind}Probe": {"httpGet": {"port": 8080}, "periodSeconds": 1, **fields}}


def hook(**handler):
    return {"lifecycle": {"preStop": handler}}


def taint(*keys, at_s=5):
    taints = [{"key": key, "effect": "NoExecute"} for key in keys]
    return Patch("n1", kind="nodes", patch={"spec": {"taints": taints}}, at_s=at_s)


def delete(name="db-0", kind="pods", at_s=5):
    return Delete(name, kind=kind, at_s=at_s)


def scale(replicas, at_s=5):
    return Scale("db", kind="statefulsets", replicas=replicas, at_s=at_s)


def claim(**spec):
    size = {"requests": {"storage": "1Gi"}}
    spec = {"accessModes": ["ReadWriteOnce"], "resources": size, **spec}
    return other("PersistentVolumeClaim", "data", spec=spec)


def outside(*parts, policy="Local", spec=(), keep_alive=False, during=(21, 24), **more):
    """Ask about calls through a load balancer, which has found its nodes after 20 s."""
    balanced = service("db", type="LoadBalancer", externalTrafficPolicy=policy, **dict(spec))
    calls = Calls("db", ["admin"], period_s=0.3, keep_alive=keep_alive)
    return lost_calls(calls, balanced, *parts, on=CLOUD, during=during, **more)


def slow_calls(*parts):
    """Ask why each call was slow that was served after more than half a second."""

    def question(run, _):
        (traffic,) = run.traffic.values()
        return [text_of_call(run.records, call) for call in traffic.latest if call.seconds > 0.5]

    return asked(question, Calls("db", ["n2"], period_s=0.5, timeout_s=4), *parts, on=WITH_DNS)


def api(*parts, on=THREE_MASTERS):
    return asked(lambda run, _: [api_problem(run.records, 6, 7)], *parts, on=on, until=8)


def connection(outcome, *parts):
    """Ask about a real program on n2 whose last two connections to n1 have failed."""

    def question(run, _):
        now_ns = run.scene.now_ns
        failure = FailedConnection("n2", "n1", "n1:80", outcome, "", now_ns, now_ns)
        run.connections._by_caller["default/web"] = [failure, failure]
        return [cause.text for cause in run.connections.of_pod("web")]

    return asked(question, *parts, until=6)


def headline(*parts, db=None):
    """Ask for the first sentence of the report of a run that loses calls."""
    parts = (db or database(), service("db"), Calls("db", ["n2"]), *parts)
    goal = Always("served", Served("db"), after=3)
    return asked(lambda _, outcome: [answer_of(outcome)], *parts, goal, on=WITH_DNS)


def two_goals(*parts):
    """Ask for the first sentence of the report of a run in which two goals fail."""
    goals = (Always(name, Running("db", 1), after=4) for name in ("one", "two"))
    return asked(lambda _, outcome: [answer_of(outcome)], *parts, *goals, until=8)


def without_audit(run, _):
    run.records.author = lambda _: None
    return [text_of(run.explain("db")[-1])]


def by_program(run, _):
    """Ask as if a service account had made every change, and time 0 had come 100 s later."""
    author = Author("system:serviceaccount:shop:cleaner", "", "delete", "", 0, 0)
    run.records.author = lambda _: author
    run.records.seconds = lambda at_ns: run.clock.seconds(at_ns) - 100
    return [text_of(run.explain("db")[-1])]


def succeeded_at_eviction(run, _):
    running, about = (
        run.truth.get("pods", "default", "db"),
        {"kind": "Pod", "namespace": "default", "name": "db"},
    )
    run.records.record_event(
        {"involvedObject": about, "reason": "Evicted", "message": "Too much. "}
    )
    ended = running | {"status": {"phase": "Succeeded"}}
    run.records.changed(Change(0, run.scene.now_ns, "pods", "default", "db", running, ended))
    return [text_of(run.explain("db")[-1])]


def evicted(run, _):
    """Evict the pod db, which no step does without a cordon, and ask about it."""
    run.cluster.call(lambda client: client.resource("pods").evict("db", "default"))
    run.run_for(1)
    return [text_of(run.explain("db")[-1])]


def shut_down(run, _):
    """Announce the shutdown of n1 to its kubelet, which no fault does, and ask about the pod db."""
    kubelet = Address("n1", "kubelet")
    run.world.call(
        "admin",
        lambda system: HostRequester(system, "init").request(kubelet, ShutDown(), timeout=40),
    )
    run.run_for(1)
    return [text_of(run.explain("db")[-1])]


def overloaded(kind):
    def question(run, _):
        run.records.overloads = lambda: [Overload("m1", kind, 0, None, "m1 was busy")]
        run.object_to(Violation("goal", "late", "it is late", 1))
        return [*map(text_of, run.violations[-1].why)]

    return asked(question, until=1)


def mentioned(text, *parts):
    """Ask about the pods that a violation mentions."""

    def question(run, _):
        run.object_to(Violation("goal", "wrong", text, 1))
        return [*map(text_of, run.violations[-1].why)]

    return asked(question, *parts, until=4)


def recorded(outcome, attempt, *parts, **fields):
    """Ask about a call that only rare timing or a real program would bring about."""
    call = Call(0, 1, "n2", "db", outcome, attempt=attempt, **fields)
    return asked(lambda run, _: [text_of_call(run.records, call)], *parts, until=1)


def at_unknown_address(run, _):
    obstacle = Obstacle(Stop.NO_POD, "n2", "n1", "10.250.0.1", 8080)
    began_s = 1 - run.records.seconds(0)
    call = Call(began_s, 1, "n2", "db", CallOutcome.TIMED_OUT, attempt=Attempt(obstacle=obstacle))
    return [text_of_call(run.records, call)]


DB = (database(), service("db"))
HEADLESS = service("db", clusterIP="None")
NEVER_READY = {"behaviour": {"ready-seconds": "never"}, "container": probe("readiness")}
NO_IMAGE = {"behaviour": {"image-tags": "2"}}
EXITS = {"behaviour": {"run-seconds": 8, "exit-code": 3}}
HANGS = {"behaviour": {"hang-seconds": 3}}
WRITES = {"disk-bytes": 200_000_000}
DISK_LIMIT = {"resources": {"limits": {"ephemeral-storage": "100Mi"}}}
HELPER = {"name": "helper", "image": "helper:1"}
SIDECAR = HELPER | {"restartPolicy": "Always"}
KILLED_SIDECAR = KillContainers("default/db", container="helper", start=At(5), end=For(0.2))
USES_CLAIM = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
USES_SETTINGS = {"envFrom": [{"configMapRef": {"name": "settings"}}]}
HASTY = [{"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 1}]
ON_N1 = {"nodeSelector": {"kubernetes.io/hostname": "n1"}}
URGENT = other("PriorityClass", "urgent", "scheduling.k8s.io/v1", value=1000)
SHOP = other("Namespace", "shop")
NO_SHOP = Delete("shop", kind="namespaces", namespace="", at_s=5)
LOW = pending(container=requests("3"), **ON_N1)
OUT_OF_SERVICE = "node.kubernetes.io/out-of-service"
NO_CONTROLLERS = StopActor("m1/kube-controller-manager", start=At(19), end=For(200))
LATE = {"start": At(20), "end": For(200)}
TO_ZERO = scale(0, at_s=20)
SPARE = pod("spare", nodeName="n2") | {"metadata": {"name": "spare", "labels": {"app": "db"}}}
WITHOUT_ACCOUNT = deployment("web-api", 1, template=pod_template("web-api", serviceAccountName="x"))
TWO_CONTAINERS = pod()
TWO_CONTAINERS["spec"]["containers"].append(HELPER)


def high(name):
    return pod(name, nodeName="", container=requests("3"), priorityClassName="urgent", **ON_N1)


def autoscaled(name, replicas):
    workload = deployment(name, replicas, container=requests("100m"))
    return workload, autoscaler(name, min_replicas=1, max_replicas=replicas - 1)


ENDS = {
    "ready": (fate("db", pod()), "pod db is ready on n1"),
    "completed": (
        fate("db", pod(behaviour={"run-seconds": 1}, restartPolicy="Never")),
        "pod db has completed",
    ),
    "deleted": (
        fate("db", pod(), delete("db")),
        "pod db was deleted at 5.0 s: kubernetes-admin deleted pod db",
        "the step Delete db began",
        "kubernetes-admin deleted pod db",
    ),
    "scaled down": (
        fate("db-0", database(), scale(0)),
        (
            "pod db-0 was deleted at 5.0 s: kubernetes-admin changed spec.replicas from 1 to 0 "
            "of StatefulSet db"
        ),
        "the step Scale db to 0 began",
        "kubernetes-admin changed spec.replicas from 1 to 0 of StatefulSet db",
        "the StatefulSet controller deleted pod db-0",
    ),
    "failed long after it was scaled down": (
        fate(
            "db-0",
            database(),
            scale(2, at_s=1),
            scale(1, at_s=3),
            Patch(
                "db-0",
                kind="pods",
                subresource="status",
                patch={"status": {"phase": "Failed"}},
                at_s=8,
            ),
            index=0,
        ),
        "pod db-0 failed: its status gives no reason",
    ),
    "created from the old template again and again": (
        fate(
            "db-0",
            stateful_set(
                "db",
                3,
                template=template_of("db", container=probe("readiness")),
                podManagementPolicy="Parallel",
                updateStrategy={"type": "RollingUpdate"},
            ),
            KillContainers("default/db-0", start=At(2), end=For(3)),
            SetImage("db", kind="statefulsets", image="db:2", at_s=5),
            index=-3,
        ),
        (
            "pod db-0 was deleted at * s: it was created from the old template, as StatefulSet "
            "db has no updateStrategy.rollingUpdate"
        ),
        (
            "it was created from the old template, as StatefulSet db has no "
            "updateStrategy.rollingUpdate"
        ),
        "the StatefulSet controller deleted pod db-0",
    ),
    "rolled out, and scaled up meanwhile": (
        deletions(
            "web",
            deployment("web", 1),
            SetImage("web", image="web:2", behaviour={"pull-seconds": 4}, at_s=5),
            Scale("web", replicas=2, at_s=6),
            until=16,
        ),
        "pod web-* was deleted at * s: kubernetes-admin changed ... of Deployment web",
        "the step SetImage web began",
        "kubernetes-admin changed ... of Deployment web",
        "the Deployment controller changed spec.replicas from 1 to 0 of ReplicaSet web-*",
        "the ReplicaSet controller deleted pod web-*",
    ),
    "autoscaled at the same time as another": (
        deletions("web", *autoscaled("api", 3), *autoscaled("web", 2), until=20),
        (
            "pod web-* was deleted at * s: HorizontalPodAutoscaler web: New size: 1; reason: "
            "Current number of replicas above Spec.MaxReplicas"
        ),
        (
            "HorizontalPodAutoscaler web: New size: 1; reason: Current number of replicas above "
            "Spec.MaxReplicas"
        ),
        (
            "the HorizontalPodAutoscaler controller changed spec.replicas from 2 to 1 of "
            "Deployment web"
        ),
        "the Deployment controller changed spec.replicas from 2 to 1 of ReplicaSet web-*",
        "the ReplicaSet controller deleted pod web-*",
    ),
    "owner deleted": (
        fate("db-0", database(), delete("db", "statefulsets")),
        "pod db-0 was deleted at 5.0 s: kubernetes-admin deleted StatefulSet db",
        "the step Delete db began",
        "kubernetes-admin deleted StatefulSet db",
        "the garbage collector deleted pod db-0, as its owner StatefulSet db was gone",
    ),
    "namespace deleted": (
        fate("shop/db", SHOP, pod(namespace="shop"), NO_SHOP, until=15),
        "pod shop/db was deleted at 10.0 s: kubernetes-admin deleted Namespace shop",
        "the step Delete shop began",
        "kubernetes-admin deleted Namespace shop",
        "the namespace controller deleted pod shop/db, as namespace shop was being deleted",
    ),
    "deleted by one of two faults": (
        fate(
            "db",
            pod(),
            pod("web"),
            DeletePods("default/db", start=At(5)),
            DeletePods("default/web", start=At(5)),
        ),
        "pod db was deleted at 5.0 s: the fault DeletePods('default/db') began",
        "the fault DeletePods('default/db') began",
        "a fault deleted pod db",
    ),
    "deleted without a record": (
        asked(without_audit, pod(), delete("db")),
        "pod db was deleted at 5.0 s: pod db was deleted; there is no record of who deleted it",
        "pod db was deleted; there is no record of who deleted it",
    ),
    "evicted after the node was uncordoned": (
        asked(evicted, pod(), Cordon("n1", at_s=2), Uncordon("n1", at_s=3), until=5),
        "pod db was evicted at 5.0 s: kubernetes-admin evicted pod db",
        "kubernetes-admin evicted pod db",
    ),
    "many fields changed": (
        deletions(
            "web",
            deployment("web", 1),
            Patch(
                "web",
                patch={"spec": {"replicas": 0, "minReadySeconds": 1, "revisionHistoryLimit": 1}},
                at_s=5,
            ),
        ),
        (
            "pod web-* was deleted at 5.0 s: kubernetes-admin changed spec.minReadySeconds from "
            "nothing to 1 and spec.replicas from 1 to 0 and 1 more field of Deployment web"
        ),
        "the step Patch web began",
        (
            "kubernetes-admin changed spec.minReadySeconds from nothing to 1 and spec.replicas "
            "from 1 to 0 and 1 more field of Deployment web"
        ),
        (
            "the Deployment controller changed spec.minReadySeconds from nothing to 1 and "
            "spec.replicas from 1 to 0 of ReplicaSet web-*"
        ),
        "the ReplicaSet controller deleted pod web-*",
    ),
    "node shut down": (
        asked(shut_down, pod(), until=5),
        (
            "pod db failed: the kubelet of n1 ended pod db: Pod was terminated in response to "
            "imminent node shutdown"
        ),
        (
            "the kubelet of n1 ended pod db: Pod was terminated in response to imminent node "
            "shutdown"
        ),
    ),
    "evicted, and reported as succeeded": (
        asked(succeeded_at_eviction, pod(), until=3),
        "pod db exited with code 0 when it was stopped: Too much.",
    ),
    "preempted by the kubelet": (
        fate(
            "db",
            pod(container=requests("3"), behaviour={"term-exit-code": 1}),
            Apply(
                (pod("agent", container=requests("3"), priorityClassName="system-node-critical"),),
                at_s=5,
            ),
        ),
        ("pod db failed: the kubelet of n1 ended pod db: Preempted in order to admit critical pod"),
        "the kubelet of n1 ended pod db: Preempted in order to admit critical pod",
    ),
    "preempted, as was a later pod of its name": (
        fate(
            "db",
            URGENT,
            LOW,
            Apply((high("first"),), at_s=3),
            delete("first", at_s=7),
            Apply((LOW,), at_s=9),
            Apply((high("second"),), at_s=12),
            index=0,
            until=15,
        ),
        (
            "pod db was preempted at 3.0 s: pod first of priority 1000 needed the resources of "
            "pod db, which has priority 0"
        ),
        "the step Apply Pod first began",
        "pod first of priority 1000 needed the resources of pod db, which has priority 0",
        "the scheduler preempted pod db on node n1",
        (
            "Change spec.priorityClassName of pod first: do not let it take the resources of "
            "pods with priority 0"
        ),
    ),
    "namespace deleted for the second time": (
        asked(
            lambda run, _: [*run.explain("shop/db")[-1].explanation.lines()][1:2],
            SHOP,
            NO_SHOP,
            Apply((SHOP, pod(namespace="shop")), at_s=15),
            attrs.evolve(NO_SHOP, at_s=20),
            until=30,
        ),
        "          20.0 s  kubernetes-admin deleted Namespace shop",
    ),
    "deleted by a program during the start": (
        asked(by_program, pod(), delete("db")),
        (
            "pod db was deleted 95.0 s before time 0: the service account shop/cleaner deleted "
            "pod db"
        ),
        "the service account shop/cleaner deleted pod db",
    ),
    "drained": (
        fate("db", pod(), Drain("n1", at_s=5)),
        "pod db was evicted at 5.0 s: kubernetes-admin evicted pod db",
        "the step Drain n1 began",
        "kubernetes-admin evicted pod db",
    ),
    "tainted": (
        fate("db", pod(), taint("broken")),
        "pod db was evicted at 5.0 s: kubernetes-admin gave node n1 the taint broken:NoExecute",
        "the step Patch n1 began",
        "kubernetes-admin gave node n1 the taint broken:NoExecute",
        "the node controller evicted pod db, which does not tolerate that",
    ),
    "tainted, and then with a tolerated taint": (
        fate(
            "db",
            pod(
                tolerations=[
                    {
                        "key": "broken",
                        "operator": "Exists",
                        "effect": "NoExecute",
                        "tolerationSeconds": 3,
                    },
                    {"key": "slow", "operator": "Exists"},
                ]
            ),
            taint("broken"),
            taint("broken", "slow", at_s=6),
        ),
        "pod db was evicted at 8.0 s: kubernetes-admin gave node n1 the taint broken:NoExecute",
        "the step Patch n1 began",
        "kubernetes-admin gave node n1 the taint broken:NoExecute",
        "the node controller evicted pod db, which does not tolerate that",
    ),
    "tainted long after an outage": (
        fate(
            "db",
            pod(),
            Cut("n1", "m1", start=At(2), end=For(60)),
            taint(OUT_OF_SERVICE, at_s=120),
            until=123,
        ),
        (
            "pod db was evicted at 120.0 s: kubernetes-admin gave node n1 the taint "
            "node.kubernetes.io/out-of-service:NoExecute"
        ),
        "the step Patch n1 began",
        "kubernetes-admin gave node n1 the taint node.kubernetes.io/out-of-service:NoExecute",
        "the node controller evicted pod db, which does not tolerate that",
    ),
    "node crashed while its clock jumped": (
        fate(
            "db",
            pod(tolerations=HASTY),
            ClockJump("n1", 1, start=At(5)),
            Crash("n1", start=At(5)),
            until=75,
        ),
        "pod db was evicted at * s: the fault Crash('n1') began",
        "the fault Crash('n1') began",
        "host n1 was down",
        "node n1 became not ready: Kubelet stopped posting node status",
        "the node controller gave node n1 the taint node.kubernetes.io/unreachable:NoExecute",
        "the node controller evicted pod db, which does not tolerate that",
        (
            "pod db stays until its kubelet has confirmed its end (start node n1 again; if it "
            "is permanently lost, delete its Node, or give it the taint "
            "node.kubernetes.io/out-of-service:NoExecute)"
        ),
    ),
    "node lost most packets": (
        fate("db", pod(tolerations=HASTY), Loss("n1", "m1", 0.99, **NOW), until=75),
        "pod db was evicted at * s: the fault Loss('n1', 'm1', 0.99) began",
        "the fault Loss('n1', 'm1', 0.99) began",
        "packets between n1 and m1 were lost or delayed",
        "node n1 became not ready: Kubelet stopped posting node status",
        "the node controller gave node n1 the taint node.kubernetes.io/unreachable:NoExecute",
        "the node controller evicted pod db, which does not tolerate that",
    ),
    "node out of service": (
        fate("db", pod(), Crash("n1", start=At(3)), taint(OUT_OF_SERVICE)),
        (
            "pod db was evicted at 5.0 s: kubernetes-admin gave node n1 the taint "
            "node.kubernetes.io/out-of-service:NoExecute"
        ),
        "the step Patch n1 began",
        "kubernetes-admin gave node n1 the taint node.kubernetes.io/out-of-service:NoExecute",
        "the node controller evicted pod db, which does not tolerate that",
        "the fault Crash('n1') began",
        "host n1 was down",
        "pod db stays until the pod garbage collector finds its node NotReady or gone",
    ),
    "node deleted": (
        fate("db", pod(), Crash("n1", start=At(3)), delete("n1", "nodes"), until=75),
        "pod db was deleted at * s: kubernetes-admin deleted node n1",
        "the step Delete n1 began",
        "kubernetes-admin deleted node n1",
        "the pod garbage collector deleted pod db, as its node n1 was gone",
    ),
    "deleted while the master is down": (
        fate(
            "db",
            pod(behaviour={"stop-seconds": 20}),
            delete("db", at_s=3),
            Crash("m1", start=At(5)),
        ),
        "pod db was deleted at 3.0 s: kubernetes-admin deleted pod db",
        "the step Delete db began",
        "kubernetes-admin deleted pod db",
    ),
    "preempted": (
        fate("db", URGENT, LOW, Apply((high("high"),), at_s=5)),
        (
            "pod db was preempted at 5.0 s: pod high of priority 1000 needed the resources of "
            "pod db, which has priority 0"
        ),
        "the step Apply Pod high began",
        "pod high of priority 1000 needed the resources of pod db, which has priority 0",
        "the scheduler preempted pod db on node n1",
        (
            "Change spec.priorityClassName of pod high: do not let it take the resources of "
            "pods with priority 0"
        ),
    ),
    "wrote too much": (
        fate("db", pod(behaviour=WRITES, container=DISK_LIMIT), until=25),
        (
            "pod db failed: the kubelet of n1 ended pod db: Pod ephemeral local storage usage "
            "exceeds the total limit of containers 100Mi"
        ),
        "container db has the behaviour disk-bytes: 200000000",
        (
            "the kubelet of n1 ended pod db: Pod ephemeral local storage usage exceeds the "
            "total limit of containers 100Mi"
        ),
        "Change spec.containers[0].resources.limits of pod db: raise the limit, or write less",
    ),
    "full disk": (
        fate("db", pod(), DiskFull("n1", **NOW), until=25),
        (
            "pod db failed: the kubelet of n1 ended pod db: The node was low on resource: "
            "ephemeral-storage. Threshold quantity..."
        ),
        "the fault DiskFull('n1') began",
        "the disk of n1 was full",
        (
            "the kubelet of n1 ended pod db: The node was low on resource: ephemeral-storage. "
            "Threshold quantity..."
        ),
    ),
    "too big for its node": (
        fate("db", pod(container=requests("300"))),
        "pod db failed: the kubelet of n1 ended pod db: Pod was rejected: ...",
        "the kubelet of n1 ended pod db: Pod was rejected: ...",
        "Change spec.containers[0].resources.requests of pod db: request what the node has",
    ),
    "deadline": (
        fate("db", pod(activeDeadlineSeconds=3)),
        (
            "pod db failed: the kubelet of n1 ended pod db: Pod was active on the node longer "
            "than the specified deadline"
        ),
        (
            "the kubelet of n1 ended pod db: Pod was active on the node longer than the "
            "specified deadline"
        ),
        "Change spec.activeDeadlineSeconds of pod db: give the pod more time",
    ),
    "exited": (
        fate("db", pod(**EXITS, restartPolicy="Never")),
        "pod db failed: container db of pod db ended with Error, exit code 3",
        "container db has the behaviour exit-code: 3",
        "container db of pod db ended with Error, exit code 3",
        (
            "Change metadata.annotations[behaviour.kactors.dev/exit-code] of pod db: fix the "
            "program that this behaviour stands for, or roll it back"
        ),
    ),
    "init container exited": (
        fate("db", pod(**EXITS, restartPolicy="Never", initContainers=[HELPER])),
        "pod db failed: container helper of pod db ended with Error, exit code 3",
        "container helper has the behaviour exit-code: 3",
        "container helper of pod db ended with Error, exit code 3",
        (
            "Change metadata.annotations[behaviour.kactors.dev/exit-code] of pod db: fix the "
            "program that this behaviour stands for, or roll it back"
        ),
    ),
    "ready on a crashed node": (
        fate("db", pod(), Crash("n1", start=At(5))),
        "pod db is ready on n1 by its last status, but host n1 was down",
        "the fault Crash('n1') began",
        "host n1 was down",
        "pod db stays on n1, whose loss Kubernetes has not noticed yet",
    ),
    "ready on a node that is cut off": (
        fate("db", pod(), Cut("n1", "m1", **NOW)),
        "pod db is ready on n1 by its last status, but n1 was cut off from masters",
        "the fault Cut('n1', 'm1') began",
        "n1 was cut off from masters",
        "pod db stays on n1, whose loss Kubernetes has not noticed yet",
    ),
    "ready on a node that loses half its packets": (
        fate("db", pod(), Loss("n1", "m1", 0.5, **NOW)),
        "pod db is ready on n1",
    ),
    "ready on a node that reaches two of three masters": (
        fate("db", pod(), Cut("n1", "m2", **NOW), on=THREE_MASTERS),
        "pod db is ready on n1",
    ),
    "misspelt": (fate("bd", pod()), "there was no pod 'bd' in namespace 'default': there were db"),
    "no pod at all": (
        fate("db"),
        (
            "there was no pod 'db' in namespace 'default': that namespace had no pods; write "
            "NAMESPACE/NAME for a pod in another one"
        ),
    ),
    "forgotten namespace": (
        fate("db", SHOP, pod(namespace="shop")),
        "there was no pod 'db' in namespace 'default': did you mean 'shop/db'?",
    ),
    "one name in two namespaces": (
        mentioned("default/db is wrong", pod(), SHOP, pod(namespace="shop", **NO_IMAGE)),
        "pod db is ready on n1",
    ),
}
RESTARTS = {
    "reboot": (
        restart("db", pod(), Reboot("n1", **BRIEFLY), until=20),
        "container db of pod db was restarted at * s: the fault Reboot('n1') began",
        "the fault Reboot('n1') began",
        "host n1 was down until 6.0 s",
        "container db of pod db was lost with its host",
    ),
    "reboot, second container": (
        restart("db", TWO_CONTAINERS, Bounce("n1", **BRIEFLY), until=30),
        "container helper of pod db was restarted at * s: the fault Bounce('n1') began",
        "the fault Bounce('n1') began",
        "host n1 was down until 6.0 s",
        "container helper of pod db was lost with its host",
    ),
    "exit": (
        restart("db", pod(**EXITS)),
        (
            "container db of pod db was restarted at * s: container db has the behaviour "
            "exit-code: 3"
        ),
        "container db has the behaviour exit-code: 3",
        "container db of pod db ended with Error, exit code 3",
        (
            "Change metadata.annotations[behaviour.kactors.dev/exit-code] of pod db: fix the "
            "program that this behaviour stands for, or roll it back"
        ),
    ),
    "exit of a container that was started after a reboot": (
        restart(
            "db", Bounce("n1", start=At(1), end=For(2)), Apply((pod(**EXITS),), at_s=2), until=16
        ),
        (
            "container db of pod db was restarted at * s: container db has the behaviour "
            "exit-code: 3"
        ),
        "the step Apply Pod db began",
        "container db has the behaviour exit-code: 3",
        "container db of pod db ended with Error, exit code 3",
        (
            "Change metadata.annotations[behaviour.kactors.dev/exit-code] of pod db: fix the "
            "program that this behaviour stands for, or roll it back"
        ),
    ),
    "exit after a pause": (
        restart("db", pod(**EXITS), Pause("n1", **BRIEFLY)),
        (
            "container db of pod db was restarted at * s: container db has the behaviour "
            "exit-code: 3"
        ),
        "container db has the behaviour exit-code: 3",
        "container db of pod db ended with Error, exit code 3",
        (
            "Change metadata.annotations[behaviour.kactors.dev/exit-code] of pod db: fix the "
            "program that this behaviour stands for, or roll it back"
        ),
    ),
    "exit after a few failed probes": (
        restart(
            "db",
            pod(
                behaviour={**EXITS["behaviour"], "up-seconds": 3},
                container=probe("liveness", failureThreshold=9),
            ),
        ),
        (
            "container db of pod db was restarted at * s: container db has the behaviour "
            "exit-code: 3"
        ),
        "container db has the behaviour exit-code: 3",
        "container db of pod db ended with Error, exit code 3",
        (
            "Change metadata.annotations[behaviour.kactors.dev/exit-code] of pod db: fix the "
            "program that this behaviour stands for, or roll it back"
        ),
    ),
    "exit after another pod was killed": (
        restart(
            "db",
            pod("cache"),
            pod(**EXITS),
            KillContainers("default/?count=1", start=At(5), end=For(0.2)),
        ),
        (
            "container db of pod db was restarted at * s: container db has the behaviour "
            "exit-code: 3"
        ),
        "container db has the behaviour exit-code: 3",
        "container db of pod db ended with Error, exit code 3",
        (
            "Change metadata.annotations[behaviour.kactors.dev/exit-code] of pod db: fix the "
            "program that this behaviour stands for, or roll it back"
        ),
    ),
    "liveness probe": (
        restart(
            "db",
            pod(**HANGS, container=probe("liveness"), terminationGracePeriodSeconds=1),
            until=11,
        ),
        (
            "container db of pod db was restarted at * s: container db has the behaviour "
            "hang-seconds: 3"
        ),
        "container db has the behaviour hang-seconds: 3",
        "Unhealthy: Liveness probe failed: ...",
        "the kubelet killed container db of pod db, as its liveness probe had failed",
        (
            "Change metadata.annotations[behaviour.kactors.dev/hang-seconds] of pod db: fix the "
            "program that this behaviour stands for, or roll it back"
        ),
    ),
    "new image": (
        restart(
            "db",
            pod(),
            Patch(
                "db",
                kind="pods",
                patch={"spec": {"containers": [{"name": "db", "image": "db:2"}]}},
                at_s=5,
            ),
        ),
        (
            "container db of pod db was restarted at * s: kubernetes-admin changed "
            "spec.containers[db].image from db:1 to db:2 of pod db"
        ),
        "the step Patch db began",
        "kubernetes-admin changed spec.containers[db].image from db:1 to db:2 of pod db",
        "the kubelet stopped container db of pod db, as its image was changed",
    ),
    "killed": (
        restart("db", pod(), KillContainers("default/db", start=At(5), end=For(0.2))),
        (
            "container db of pod db was restarted at * s: the fault "
            "KillContainers('default/db') began"
        ),
        "the fault KillContainers('default/db') began",
        "container db of pod db was killed",
    ),
    "out of memory": (
        restart("db", pod(), OutOfMemory("default/db", start=At(5))),
        ("container db of pod db was restarted at * s: the fault OutOfMemory('default/db') began"),
        "the fault OutOfMemory('default/db') began",
        "container db of pod db was killed",
    ),
    "sidecar killed": (
        restart("db", pod(initContainers=[SIDECAR]), KILLED_SIDECAR),
        (
            "container helper of pod db was restarted at * s: the fault "
            "KillContainers('default/db', container='helper') began"
        ),
        "the fault KillContainers('default/db', container='helper') began",
        "container helper of pod db was killed",
    ),
}
WAITS = {
    "too big": (
        fate("db", pending(container=requests("300"))),
        "pod db is pending: 0/2 nodes are available: 2 Insufficient cpu",
        "on n1 and n2: Insufficient cpu",
        "Change spec.containers[0].resources.requests of pod db: request less, or add nodes",
    ),
    "too big, with a claim that waits for its node": (
        fate(
            "db",
            zonal_disks("zonal", default=False),
            claim(storageClassName="zonal"),
            pending(container=requests("300"), **USES_CLAIM),
            on=attrs.evolve(PLAIN, kubernetes="1.34"),  # whose messages all mention claims
        ),
        "pod db is pending: 0/2 nodes are available: 2 Insufficient cpu",
        "on n1 and n2: Insufficient cpu",
        "Change spec.containers[0].resources.requests of pod db: request less, or add nodes",
    ),
    "selector": (
        fate("db", pending(nodeSelector={"disk": "ssd"})),
        (
            "pod db is pending: 0/2 nodes are available: 2 node(s) didn't match Pod's node "
            "affinity/selector"
        ),
        "on n1 and n2: node(s) didn't match Pod's node affinity/selector",
        "Change spec.nodeSelector of pod db: let it select further nodes, or label some",
    ),
    "gate": (
        fate("db", pending(schedulingGates=[{"name": "example.com/wait"}])),
        "pod db is pending: Scheduling is blocked due to non-empty scheduling gates",
        "Change spec.schedulingGates of pod db: remove the gates",
    ),
    "no scheduler": (
        fate("db", pending(schedulerName="absent")),
        "pod db is pending: no scheduler has looked at it yet",
        "Change spec.schedulerName of pod db: name a scheduler that the cluster has",
    ),
    "no claim": (
        fate("db", pending(**USES_CLAIM)),
        "pod db is pending: there is no PVC data",
        (
            "Change spec.volumes[0].persistentVolumeClaim.claimName of pod db: create the PVC "
            "data, or name another one"
        ),
    ),
    "no class": (
        fate("db", claim(storageClassName="fast"), pending(**USES_CLAIM)),
        ('pod db is pending: PVC data is not bound: storageclass.storage.k8s.io "fast" not found'),
        (
            "Change spec.storageClassName of PersistentVolumeClaim data: create the "
            "StorageClass fast, check its provisioner, or name another class"
        ),
    ),
    "no claim, beside one that waits for its node": (
        fate(
            "db",
            zonal_disks("zonal", default=False),
            claim(storageClassName="zonal"),
            pending(
                volumes=[
                    {"name": name, "persistentVolumeClaim": {"claimName": name}}
                    for name in ("data", "shared")
                ]
            ),
        ),
        "pod db is pending: there is no PVC shared",
        (
            "Change spec.volumes[1].persistentVolumeClaim.claimName of pod db: create the PVC "
            "shared, or name another one"
        ),
    ),
    "no volume": (
        fate("db", claim(storageClassName=""), pending(**USES_CLAIM)),
        (
            "pod db is pending: PVC data is not bound: no persistent volumes available for this "
            "claim and no storage class is set"
        ),
        (
            "Change spec.storageClassName of PersistentVolumeClaim data: name a class, or "
            "create a PersistentVolume without one that fits"
        ),
    ),
    "no default class": (
        fate(
            "db",
            delete("standard", "storageclasses", at_s=1),
            Apply((claim(), pending(**USES_CLAIM)), at_s=2),
        ),
        (
            "pod db is pending: PVC data is not bound: no persistent volumes available for this "
            "claim and no storage class is set"
        ),
        "the step Apply PersistentVolumeClaim data, Pod db began",
        (
            "Change spec.storageClassName of PersistentVolumeClaim data: name a class, or "
            "create a default StorageClass or a PersistentVolume that fits"
        ),
    ),
    "no ConfigMap": (
        fate("db", pod(container=USES_SETTINGS)),
        'pod db is pending: Failed: Error: configmap "settings" not found',
        (
            "Change spec.containers[0].envFrom[0].configMapRef.name of pod db: create settings, "
            "or name another one"
        ),
    ),
    "no ConfigMap for the first of two containers": (
        fate("db", pod(containers=[HELPER | USES_SETTINGS, {"name": "db", "image": "db:1"}])),
        'pod db is pending: Failed: Error: configmap "settings" not found',
        (
            "Change spec.containers[0].envFrom[0].configMapRef.name of pod db: create settings, "
            "or name another one"
        ),
    ),
    "slow sidecar, after its ConfigMap was created": (
        fate(
            "db",
            pod(
                initContainers=[SIDECAR | USES_SETTINGS | probe("startup", initialDelaySeconds=99)]
            ),
            Apply((other("ConfigMap", "settings"),), at_s=3),
            until=30,
        ),
        "pod db is pending: containers with unready status: [helper db]",
        "the startupProbe of container helper begins after 99 s",
        "Change spec.initContainers[0].startupProbe.initialDelaySeconds of pod db: shorten it",
    ),
    "claim being deleted": (
        fate(
            "db",
            claim() | {"metadata": {"name": "data", "finalizers": ["example.com/keep"]}},
            delete("data", "persistentvolumeclaims", at_s=4),
            Apply((pending(**USES_CLAIM),), at_s=5),
        ),
        "pod db is pending: PVC data is being deleted",
        "the step Delete data began",
        "kubernetes-admin deleted PersistentVolumeClaim data",
    ),
    "container named like a Secret fails": (
        fate("db", pod(behaviour={"exit-code": 1}, initContainers=[HELPER | {"name": "secret"}])),
        "pod db is pending: CrashLoopBackOff: container secret ended with Error, exit code 1",
        "container secret has the behaviour exit-code: 1",
        (
            "Change metadata.annotations[behaviour.kactors.dev/exit-code] of pod db: fix the "
            "program that this behaviour stands for, or roll it back"
        ),
    ),
    "readiness gate, after a few failed probes": (
        fate(
            "db",
            pod(
                behaviour={"up-seconds": 3},
                container=probe("readiness"),
                readinessGates=[{"conditionType": "example.com/balanced"}],
            ),
        ),
        (
            "pod db is running and not ready: corresponding condition of pod readiness gate "
            '"example.com/balanced" does not exist.'
        ),
        (
            "Change spec.readinessGates of pod db: run the controller that sets this condition, "
            "or remove the gate"
        ),
    ),
    "no image": (
        fate("db", pod(**NO_IMAGE)),
        'pod db is pending: Failed: Failed to pull image "db:1": ...',
        "Change spec.containers[0].image of pod db: correct its name or tag, or push the image",
    ),
    "no image, while a master of three is down": (
        fate("db", pod(**NO_IMAGE), Crash("m2", start=At(5)), on=THREE_MASTERS),
        'pod db is pending: Failed: Failed to pull image "db:1": ...',
        "Change spec.containers[0].image of pod db: correct its name or tag, or push the image",
    ),
    "no image, while the only master is down": (
        fate("db", pod(**NO_IMAGE), Crash("m1", start=At(5))),
        'pod db is pending: Failed: Failed to pull image "db:1": ...',
        "Change spec.containers[0].image of pod db: correct its name or tag, or push the image",
    ),
    "slow pull": (
        fate("db", pod(behaviour={"pull-seconds": 60})),
        'pod db is pending: Pulling image "db:1"',
        "container db has the behaviour pull-seconds: 60",
    ),
    "slow start after a failed pull": (
        fate(
            "db",
            pod(
                behaviour={"image-tags": "2"}, container=probe("readiness", initialDelaySeconds=99)
            ),
            Patch(
                "db",
                kind="pods",
                patch={"spec": {"containers": [{"name": "db", "image": "db:2"}]}},
                at_s=5,
            ),
            until=20,
        ),
        "pod db is running and not ready: containers with unready status: [db]",
        "the readinessProbe of container db begins after 99 s",
        "Change spec.containers[0].readinessProbe.initialDelaySeconds of pod db: shorten it",
    ),
    "init container fails": (
        fate("db", pod(behaviour={"exit-code": 1}, initContainers=[HELPER]), until=14),
        "pod db is pending: CrashLoopBackOff: container helper ended with Error, exit code 1",
        "container helper has the behaviour exit-code: 1",
        (
            "Change metadata.annotations[behaviour.kactors.dev/exit-code] of pod db: fix the "
            "program that this behaviour stands for, or roll it back"
        ),
    ),
    "crash loop": (
        fate("db", pod(behaviour={"run-seconds": 1, "exit-code": 3})),
        (
            "pod db is running and not ready: CrashLoopBackOff: container db ended with Error, "
            "exit code 3"
        ),
        "container db has the behaviour exit-code: 3",
        (
            "Change metadata.annotations[behaviour.kactors.dev/exit-code] of pod db: fix the "
            "program that this behaviour stands for, or roll it back"
        ),
    ),
    "readiness probe": (
        fate("db", pod(**NEVER_READY)),
        (
            "pod db is running and not ready: Unhealthy: Readiness probe failed: HTTP probe "
            "failed with statuscode: 503"
        ),
        "container db has the behaviour ready-seconds: never",
        (
            "Change metadata.annotations[behaviour.kactors.dev/ready-seconds] of pod db: fix "
            "the program that this behaviour stands for, or roll it back"
        ),
    ),
    "restarted long after a failed readiness probe": (
        fate(
            "db",
            pod(container=probe("readiness", initialDelaySeconds=8, failureThreshold=9)),
            PodLoss("default/db", 1, start=At(10), end=For(3)),
            OutOfMemory("default/db", start=At(20)),
            until=24,
        ),
        "pod db is running and not ready: containers with unready status: [db]",
        "the fault OutOfMemory('default/db') began",
        "container db of pod db was killed",
    ),
    "readiness probe, after a restart of a sidecar": (
        fate("db", pod(**NEVER_READY, initContainers=[SIDECAR]), KILLED_SIDECAR),
        (
            "pod db is running and not ready: Unhealthy: Readiness probe failed: HTTP probe "
            "failed with statuscode: 503"
        ),
        "container db has the behaviour ready-seconds: never",
        (
            "Change metadata.annotations[behaviour.kactors.dev/ready-seconds] of pod db: fix "
            "the program that this behaviour stands for, or roll it back"
        ),
    ),
    "being deleted": (
        asked(
            lambda run, _: [problem_of(run.records, run.truth.get("pods", "default", "db"))],
            pod(behaviour={"stop-seconds": 20}),
            delete("db"),
        ),
        "it is being deleted",
    ),
    "ended": (
        asked(
            lambda run, _: [problem_of(run.records, run.truth.get("pods", "default", "db"))],
            pod(behaviour={"run-seconds": 1}, restartPolicy="Never"),
        ),
        "its containers have ended",
    ),
    "node that does not exist": (
        fate("db", pod(nodeName="n9")),
        "pod db is pending: its kubelet has not reported on it yet",
    ),
    "no kubelet": (
        fate("db", StopActor("n1/kubelet", start=At(1), end=For(99)), Apply((pod(),), at_s=5)),
        "pod db is pending on node n1: kubelet on n1 was stopped",
        "the fault StopActor('n1/kubelet') began",
        "kubelet on n1 was stopped",
        "pod db stays on n1, whose loss Kubernetes has not noticed yet",
    ),
    "node down": (
        fate("db", Crash("n1", start=At(1)), Apply((pod(),), at_s=5)),
        "pod db is pending on node n1: host n1 was down",
        "the fault Crash('n1') began",
        "host n1 was down",
        "pod db stays on n1, whose loss Kubernetes has not noticed yet",
    ),
    "marked with its node": (
        fate("db", pod(), StopActor("n1/kubelet", **NOW), until=70),
        "pod db is running and not ready on node n1: kubelet on n1 was stopped",
        "the fault StopActor('n1/kubelet') began",
        "kubelet on n1 was stopped",
        "node n1 became not ready: Kubelet stopped posting node status",
        "pod db is not evicted from the lost node n1",
    ),
    "marked with its node, which is back": (
        fate("db", pod(), Cut("n1", "m1", start=At(5), end=For(62)), until=68),
        "pod db is running and not ready: it was marked so with its node",
        "the fault Cut('n1', 'm1') began",
        "n1 was cut off from masters until 67.0 s",
        "node n1 became not ready: Kubelet stopped posting node status",
    ),
    "status overwritten": (
        fate(
            "db",
            pod(),
            StopActor("n1/kubelet", **NOW),
            Patch(
                "db",
                kind="pods",
                subresource="status",
                patch={"status": {"conditions": [{"type": "Ready", "status": "False"}]}},
                at_s=6,
            ),
        ),
        "pod db is running and not ready on node n1: kubelet on n1 was stopped",
        "the fault StopActor('n1/kubelet') began",
        "kubelet on n1 was stopped",
        "pod db stays on n1, whose loss Kubernetes has not noticed yet",
    ),
    "not created": (
        fate("web-api", WITHOUT_ACCOUNT),
        (
            "there was no pod 'web-api' in namespace 'default': ReplicaSet web-api-* could not "
            "create a pod: Error creating: ..."
        ),
    ),
    "another workload is not created": (
        asked(lambda run, _: [refusal_text(run.records, "default", "web")], WITHOUT_ACCOUNT),
        "",
    ),
    "not created until it was scaled down": (
        asked(
            lambda run, _: [refusal_text(run.records, "default", "web")],
            {
                "apiVersion": "v1",
                "kind": "ResourceQuota",
                "metadata": {"name": "one"},
                "spec": {"hard": {"pods": "1"}},
            },
            Apply((deployment("web", 3, template=template_of("web")),), at_s=2),
            Scale("web", replicas=1, at_s=5),
        ),
        "",
    ),
    "not created until it was corrected": (
        asked(
            lambda run, _: [refusal_text(run.records, "default", "web-api")],
            WITHOUT_ACCOUNT,
            Apply(
                (
                    deployment(
                        "web-api", 1, template=pod_template("web-api", serviceAccountName="default")
                    ),
                ),
                at_s=5,
            ),
        ),
        "",
    ),
    "disk pressure": (
        asked(
            lambda run, _: [*lasting_pressure(run.records, ["n1", "n2"])],
            DiskFull("n1", **NOW),
            until=25,
        ),
        (
            "there is still DiskPressure on n1, which by default lasts for five minutes after the "
            "shortage: if that is over, set a longer `converge`"
        ),
    ),
}
NAMES = {
    "no Service": (lost_calls("db"), "there is no Service db in namespace default"),
    "no Service in a namespace": (
        lost_calls("db.kube-system"),
        "there is no Service db in namespace kube-system",
    ),
    "Service in another namespace": (
        lost_calls("db.kube-system", *DB),
        "there is no Service db in namespace kube-system; did you mean namespace default?",
    ),
    "port given by its name": (
        lost_calls("db:http", *DB),
        "`http` is not a port number: write the number of the Service's port, as in `db:80`",
    ),
    "name outside of the cluster": (
        lost_calls("api.example.com"),
        (
            "api.example.com is not the name of a Service in any existing namespace, and names "
            "outside of the cluster are not resolved"
        ),
    ),
    "Service created and deleted later": (
        lost_calls("db", Apply(DB, at_s=10), delete("db", "services", at_s=11)),
        "there is no Service db in namespace default",
    ),
    "Service deleted, and created again later": (
        lost_calls("db", *DB, delete("db", "services"), Apply(DB, at_s=10)),
        (
            "there is no Service db in namespace default: kubernetes-admin deleted Service db, "
            "after the step Delete db began"
        ),
    ),
    "DNS cut off from the master": (
        lost_calls("db", Cut("n3", "m1", start=At(1), end=For(99)), Apply(DB, at_s=2)),
        (
            "the DNS servers did not know the name db yet: n3 was cut off from masters, after "
            "the fault Cut('n3', 'm1') began"
        ),
    ),
    "no DNS": (
        lost_calls("db", *DB, on=PLAIN),
        "the name db was not resolved: there is no Service kube-dns in namespace kube-system",
    ),
    "DNS down": (
        lost_calls("db", *DB, Crash("n3", start=At(5))),
        (
            "the name db was not resolved: pod kube-system/coredns-* on n3 did not answer: host "
            "n3 was down, after the fault Crash('n3') began"
        ),
    ),
    "DNS cut off from the master, and a name with a dot": (
        lost_calls("db.default", Cut("n3", "m1", start=At(1), end=For(99)), Apply(DB, at_s=2)),
        (
            "the DNS servers did not know the name db.default yet: n3 was cut off from masters, "
            "after the fault Cut('n3', 'm1') began"
        ),
    ),
    "no controller gives a headless Service its pod": (
        lost_calls(
            "db",
            HEADLESS,
            StopActor("m1/kube-controller-manager", start=At(2), end=For(99)),
            Apply((pod(),), at_s=3),
        ),
        (
            "the DNS servers did not know the name db yet: kube-controller-manager on m1 was "
            "stopped, after the fault StopActor('m1/kube-controller-manager') began"
        ),
    ),
    "DNS still has a deleted pod of a headless Service": (
        lost_calls(
            Calls("db", ["n2"], port=8080, period_s=0.2, timeout_s=0.1),
            database(),
            SPARE,
            HEADLESS,
            Cut("n3", "m1", start=At(4), end=For(99)),
            scale(0),
        ),
        (
            "the DNS still sent calls to the deleted pod db-0: n3 was cut off from masters, after "
            "the fault Cut('n3', 'm1') began"
        ),
    ),
    "DNS still has the name of a deleted pod, beside one that is ready": (
        lost_calls(
            Calls("db-0.db", ["n2"], port=8080, period_s=0.2, timeout_s=0.1),
            database(),
            SPARE,
            HEADLESS,
            Cut("n3", "m1", start=At(4), end=For(99)),
            scale(0),
            during=(10, 12),
        ),
        (
            "the DNS still sent calls to the deleted pod db-0: the StatefulSet controller deleted "
            "pod db-0: kubernetes-admin changed spec.replicas from 1 to 0 of StatefulSet db, after "
            "the step Scale db to 0 began"
        ),
    ),
    "no rule for the DNS after a reboot": (
        lost_calls(
            "db",
            *DB,
            Cut("n2", "m1", start=At(3), end=For(99)),
            Bounce("n2", start=At(4), end=For(1)),
        ),
        (
            "the name db was not resolved: the proxy of n2 was behind on Service kube-dns: it had "
            "no rule for *: n2 was cut off from masters, after the fault Cut('n2', 'm1') began"
        ),
    ),
    "alias while the DNS is down": (
        lost_calls(
            Calls("alias", ["n2"], timeout_s=12),
            *DB,
            other(
                "Service",
                "alias",
                spec={"type": "ExternalName", "externalName": "db.default.svc.cluster.local"},
            ),
            Crash("n3", start=At(5)),
            until=24,
        ),
        (
            "the name alias was not resolved: pod kube-system/coredns-* on n3 did not answer: "
            "host n3 was down, after the fault Crash('n3') began"
        ),
    ),
    "alias": (
        lost_calls(
            "db",
            other(
                "Service",
                "db",
                spec={"type": "ExternalName", "externalName": "db.shop.svc.cluster.local"},
            ),
        ),
        "Service db is an alias of db.shop.svc.cluster.local, which was not resolved",
        "Change spec.externalName of Service db: name a Service that exists",
    ),
    "headless Service scaled down": (
        lost_calls("db", database(), HEADLESS, scale(0), during=(7, 9)),
        (
            "the name db exists only with a ready pod: the StatefulSet controller deleted pod "
            "db-0: kubernetes-admin changed spec.replicas from 1 to 0 of StatefulSet db, after "
            "the step Scale db to 0 began"
        ),
    ),
    "name of a pod that is not ready": (
        lost_calls("db-0.db", database(**NEVER_READY), HEADLESS),
        (
            "the name db-0.db exists only with a ready pod: pod db-0 is running and not ready: "
            "Unhealthy: Readiness probe failed: HTTP probe failed with statuscode: 503: "
            "container db has the behaviour ready-seconds: never"
        ),
        (
            "Change spec.template.metadata.annotations[behaviour.kactors.dev/ready-seconds] of "
            "StatefulSet db: fix the program that this behaviour stands for, or roll it back"
        ),
    ),
    "name of a pod whose StatefulSet names another Service": (
        lost_calls(
            "db-0.db", stateful_set("db", 1, template=template_of("db"), serviceName="x"), HEADLESS
        ),
        "pod db-0 lacks the subdomain db (a StatefulSet's serviceName)",
    ),
    "full name without svc": (
        lost_calls("db.default.cluster.local", *DB),
        (
            "db.default.cluster.local is not the name of a Service in any existing namespace, "
            "and names outside of the cluster are not resolved"
        ),
    ),
    "name of a pod that never was": (
        lost_calls("db-1.db.default.svc", database(), HEADLESS),
        "the name db-1.db.default.svc exists only with a ready pod: it selects no pod db-1",
    ),
}
CALLS = {
    "no such port, until later": (
        lost_calls(
            Calls("db", ["n2"], port=81),
            *DB,
            Patch(
                "db",
                kind="services",
                patch=[{"op": "replace", "path": "/spec/ports/0/port", "value": 81}],
                content_type="application/json-patch+json",
                at_s=11.5,
            ),
        ),
        "Service db has no port 81, only 80",
        "Change spec.ports of Service db: add the port that is called",
    ),
    "no such port at the address of a Service": (
        lost_calls(
            Calls("10.96.0.20", ["n2"], port=81), service("db", clusterIP="10.96.0.20"), pod()
        ),
        "Service db has no port 81, only 80",
        "Change spec.ports of Service db: add the port that is called",
    ),
    "no port for UDP": (
        lost_calls(Calls("db", ["n2"], protocol="UDP"), *DB),
        "Service db has no port 80/UDP, only 80",
        "Change spec.ports of Service db: add the port that is called",
    ),
    "UDP to a pod that has only TCP": (
        lost_calls(
            Calls("db", ["n2"], protocol="UDP"),
            database(container={"ports": [{"containerPort": 8080}]}),
            service("db", ports=[{"port": 80, "targetPort": 8080, "protocol": "UDP"}]),
        ),
        "pod db-0 on n1 does not listen on port 8080/UDP",
        "Change spec.ports[0].targetPort of Service db: name a port of the pods",
    ),
    "policy deleted while the node is cut off": (
        lost_calls(
            "db",
            *DB,
            other("NetworkPolicy", "deny", "networking.k8s.io/v1", spec={"podSelector": {}}),
            Cut("n1", "m1", start=At(4), end=For(99)),
            delete("deny", "networkpolicies"),
        ),
        (
            "the deleted NetworkPolicy deny still forbade the call: n1 was cut off from masters, "
            "after the fault Cut('n1', 'm1') began"
        ),
    ),
    "slow, as the pod's host is paused": (
        slow_calls(*DB, Pause("n1", start=At(5), end=For(2))),
        (
            "pod db-0 on n1 answered after * s: host n1 was paused until 7.0 s, after the fault "
            "Pause('n1') began"
        ),
    ),
    "pod stops too early, while one master of three is down": (
        lost_calls(
            Calls("10.96.0.20", ["n1"], period_s=0.01),
            stateful_set("db", 3, template=template_of("db"), podManagementPolicy="Parallel"),
            service("db", clusterIP="10.96.0.20"),
            Crash("m3", start=At(1)),
            scale(2, at_s=8),
            scale(1, at_s=8.3),
            during=(8, 9),
            on=THREE_MASTERS,
        ),
        "...still sent calls to ..., after the step Scale db to * began",
        "Change spec.template.spec.containers[0].lifecycle.preStop of StatefulSet db: ...",
    ),
    "no such named port": (
        lost_calls("db", database(), service("db", ports=[{"port": 80, "targetPort": "http"}])),
        "no address behind Service db: pod db-0 has no port named http",
        "Change spec.ports[0].targetPort of Service db: name a port of the pods",
    ),
    "wrong target port": (
        lost_calls("db", database(), service("db", ports=[{"port": 80, "targetPort": 81}])),
        "pod db-0 on n1 does not listen on port 81",
        "Change spec.ports[0].targetPort of Service db: name a port of the pods",
    ),
    "wrong target port, while the master is down": (
        lost_calls(
            "db",
            database(),
            service("db", ports=[{"port": 80, "targetPort": 81}]),
            Crash("m1", start=At(5)),
        ),
        "pod db-0 on n1 does not listen on port 81",
        "Change spec.ports[0].targetPort of Service db: name a port of the pods",
    ),
    "no pod": (
        lost_calls("db", service("db")),
        "no address behind Service db: it selects no pod",
        "Change spec.selector of Service db: give it the labels of the pods",
    ),
    "pod relabelled": (
        lost_calls(
            "db",
            pod(),
            service("db"),
            Patch("db", kind="pods", patch={"metadata": {"labels": {"app": "old"}}}, at_s=5),
        ),
        (
            "no address behind Service db: pod db lacks the labels that it selects: "
            "kubernetes-admin changed metadata.labels.app from db to old of pod db, after the "
            "step Patch db began"
        ),
        "Change metadata.labels of pod db: keep those that Service db selects",
    ),
    "scaled down, and up again later": (
        lost_calls("db", *DB, scale(0), scale(1, at_s=10), during=(7, 9)),
        (
            "no address behind Service db: the StatefulSet controller deleted pod db-0: "
            "kubernetes-admin changed spec.replicas from 1 to 0 of StatefulSet db, after the "
            "step Scale db to 0 began"
        ),
    ),
    "pod is being deleted": (
        lost_calls(
            "db",
            database(
                behaviour={"ready-seconds": "never", "stop-seconds": 20},
                container=probe("readiness"),
            ),
            service("db"),
            delete(),
        ),
        (
            "no address behind Service db: pod db-0 is being deleted, and may take 30 s to "
            "stop: container db has the behaviour stop-seconds: 20"
        ),
        (
            "Change spec.template.spec.terminationGracePeriodSeconds of StatefulSet db: shorten "
            "it, or stop on SIGTERM"
        ),
    ),
    "pod not ready": (
        lost_calls("db", database(**NEVER_READY), service("db")),
        (
            "no address behind Service db: pod db-0 is running and not ready: Unhealthy: "
            "Readiness probe failed: HTTP probe failed with statuscode: 503: container db has "
            "the behaviour ready-seconds: never"
        ),
        (
            "Change spec.template.metadata.annotations[behaviour.kactors.dev/ready-seconds] of "
            "StatefulSet db: fix the program that this behaviour stands for, or roll it back"
        ),
    ),
    "claim not bound, and deleted later": (
        lost_calls(
            "db",
            claim(storageClassName="fast"),
            pending(**USES_CLAIM),
            service("db"),
            delete("data", "persistentvolumeclaims", at_s=10),
        ),
        (
            "no address behind Service db: pod db is pending: PVC data is not bound: "
            'storageclass.storage.k8s.io "fast" not found'
        ),
        (
            "Change spec.storageClassName of PersistentVolumeClaim data: create the "
            "StorageClass fast, check its provisioner, or name another class"
        ),
    ),
    "pod has ended": (
        lost_calls("db", pod(behaviour={"run-seconds": 1}, restartPolicy="Never"), service("db")),
        "no address behind Service db: pod db has no controller that replaces it",
    ),
    "pod hangs": (
        lost_calls("db", database(**HANGS), service("db")),
        (
            "pod db-0 on n1 hangs, and still gets calls: container db has the behaviour "
            "hang-seconds: 3"
        ),
        (
            "Change spec.template.metadata.annotations[behaviour.kactors.dev/hang-seconds] of "
            "StatefulSet db: fix the program that this behaviour stands for, or roll it back"
        ),
    ),
    "pod hangs, and is deleted during the call": (
        lost_calls("db", database(**HANGS), service("db"), scale(0, at_s=9.1)),
        (
            "pod db-0 on n1 hangs, and still gets calls: container db has the behaviour "
            "hang-seconds: 3"
        ),
        (
            "Change spec.template.metadata.annotations[behaviour.kactors.dev/hang-seconds] of "
            "StatefulSet db: fix the program that this behaviour stands for, or roll it back"
        ),
    ),
    "node crashed": (
        lost_calls("db", *DB, Crash("n1", start=At(5))),
        "pod db-0 on n1 did not answer: host n1 was down, after the fault Crash('n1') began",
    ),
    "node crashed, pod deleted": (
        lost_calls("db", *DB, Crash("n1", start=At(4)), delete()),
        "pod db-0 on n1 did not answer: host n1 was down, after the fault Crash('n1') began",
    ),
    "cut": (
        lost_calls("db", *DB, Cut("n1", "n2", **NOW)),
        (
            "pod db-0 on n1 did not answer: the link between n2 and n1 was cut, after the fault "
            "Cut('n1', 'n2') began"
        ),
    ),
    "cut, and a brief pause during the call": (
        lost_calls("db", *DB, Cut("n1", "n2", **NOW), Pause("n1", start=At(9.1), end=For(0.1))),
        (
            "pod db-0 on n1 did not answer: the link between n2 and n1 was cut, after the fault "
            "Cut('n1', 'n2') began"
        ),
    ),
    "address reused after a reboot": (
        lost_calls(
            Calls("db", ["n2"], period_s=0.2),
            *DB,
            SPARE,
            Cut("n2", "m1", start=At(3), end=For(99)),
            scale(0, at_s=4),
            Bounce("n1", start=At(6), end=For(1)),
            Apply((pod("web"),), at_s=8),
            during=(14, 16),
        ),
        (
            "pod web on n1 answered, which is not behind Service db: the proxy of n2 still sent "
            "calls to the deleted pod db-0, and no other pod was ready: n2 was cut off from "
            "masters, after the fault Cut('n2', 'm1') began"
        ),
    ),
    "all packets lost": (
        lost_calls("db", *DB, Loss("n1", "n2", 1.0, **NOW)),
        (
            "pod db-0 on n1 did not answer: the link between n2 and n1 was cut, after the fault "
            "Loss('n1', 'n2', 1.0) began"
        ),
    ),
    "half of the packets lost": (
        lost_calls("db", *DB, Loss("n1", "n2", 0.5, **NOW), during=(6, 15)),
        (
            "pod db-0 on n1 did not answer: packets between n2 and n1 were lost or delayed, "
            "after the fault Loss('n1', 'n2', 0.5) began"
        ),
    ),
    "delay": (
        lost_calls("db", *DB, Delay("n1", "n2", Constant(0.7), **NOW)),
        (
            "pod db-0 on n1 did not answer: packets between n2 and n1 were lost or delayed, "
            "after the fault Delay('n1', 'n2', Constant(seconds=0.7)) began"
        ),
    ),
    "delay on the way to a headless Service": (
        lost_calls(
            Calls("db", ["n2"], port=8080),
            database(),
            HEADLESS,
            Delay("n1", "n2", Constant(0.7), **NOW),
        ),
        (
            "pod db-0 on n1 did not answer: packets between n2 and n1 were lost or delayed, "
            "after the fault Delay('n1', 'n2', Constant(seconds=0.7)) began"
        ),
    ),
    "reset": (
        lost_calls(
            "db",
            *DB,
            Delay("n1", "n2", Constant(0.4), **NOW),
            Reset("m1", "n1", start=At(8)),
            Reset("n1", "n2", start=At(8)),
        ),
        "the connection to n1 was reset, after the fault Reset('n1', 'n2') began",
    ),
    "one of two faults of pods": (
        lost_calls(
            "db",
            *DB,
            pod("web"),
            PodLoss("default/web", 1.0, **NOW),
            PodLoss("default/db-0", 1.0, **NOW),
        ),
        (
            "pod db-0 was not reached: packets were lost or delayed in a pod's network, after "
            "the fault PodLoss('default/db-0', 1.0) began"
        ),
    ),
    "traffic policy": (
        lost_calls("db", database(), service("db", internalTrafficPolicy="Local")),
        "Service db had no ready pod on n2, and has internalTrafficPolicy: Local",
        ("Change spec.internalTrafficPolicy of Service db: use Cluster, or run a pod on each node"),
    ),
    "address without a pod": (
        lost_calls(Calls("db", ["n2"], port=81), database(), HEADLESS),
        "pod db-0 on n1 does not listen on port 81",
    ),
    "proxy cut off": (
        lost_calls(
            "db",
            *DB,
            Cut("n2", "m1", start=At(4.9), end=For(99)),
            scale(0),
            SPARE | {"spec": pod("spare")["spec"]},
        ),
        (
            "the proxy of n2 still sent calls to the deleted pod db-0: n2 was cut off from "
            "masters, after the fault Cut('n2', 'm1') began"
        ),
    ),
    "proxy cut off while the pod terminates": (
        lost_calls(
            "db",
            database(behaviour={"stop-seconds": 3}),
            service("db"),
            delete(at_s=4),
            Cut("n2", "m1", **NOW),
            during=(10, 12),
        ),
        (
            "the proxy of n2 still sent calls to the deleted pod db-0: n2 was cut off from "
            "masters, after the fault Cut('n2', 'm1') began"
        ),
    ),
    "proxy stopped before the pod was ready": (
        lost_calls(
            "db",
            service("db"),
            StopActor("n2/kube-proxy", start=At(2), end=For(99)),
            Apply((database(),), at_s=3),
        ),
        (
            "the proxy of n2 was behind on Service db: pod db-0 was ready, but had no rule yet: "
            "kube-proxy on n2 was stopped, after the fault StopActor('n2/kube-proxy') began"
        ),
    ),
    "no selector": (
        lost_calls(
            "db",
            *DB,
            Patch("db", kind="services", patch={"spec": {"selector": None}}, at_s=3),
            scale(0),
        ),
        (
            "the proxy of n2 still sent calls to the deleted pod db-0, as Service db has no "
            "selector: kubernetes-admin changed spec.selector from {'app': 'db'} to nothing of "
            "Service db, after the step Patch db began"
        ),
        "Change spec.selector of Service db: give it the labels of the pods",
    ),
    "address reused": (
        recorded(CallOutcome.MISROUTED, Attempt(), pod="default/web", node="n1"),
        (
            "the proxy of n2 was behind on Service db: pod web on n1 answered, which is not "
            "behind it"
        ),
    ),
    "address of no pod behind a headless Service": (
        asked(at_unknown_address, HEADLESS, until=2),
        "the DNS was behind on Service db: no pod had the address 10.250.0.1",
    ),
    "page not served": (
        recorded(
            CallOutcome.FAILED, Attempt(problem="statuscode: 500"), pod="default/db", node="n1"
        ),
        "pod db on n1 did not serve the page: statuscode: 500",
    ),
    "network stopped": (
        lost_calls("db", *DB, StopActor("n1/network", **NOW)),
        (
            "pod db-0 on n1 did not answer: the network of n1 was stopped, after the fault "
            "StopActor('n1/network') began"
        ),
    ),
    "proxy stopped before the Service was created": (
        lost_calls(
            "db",
            database(),
            Cut("n2", "m1", start=At(1), end=For(0.5)),
            StopActor("n2/kube-proxy", start=At(2), end=For(99)),
            Apply((service("db"),), at_s=3),
        ),
        (
            "the proxy of n2 was behind on Service db: it had no rule for 10.100.113.116: "
            "kube-proxy on n2 was stopped, after the fault StopActor('n2/kube-proxy') began"
        ),
    ),
    "address of nothing": (
        lost_calls(Calls("10.250.0.1", ["n2"])),
        "nothing has the address 10.250.0.1",
    ),
    "DNS not synced": (
        recorded(
            CallOutcome.LOOKUP_FAILED, Attempt(obstacle=Obstacle(Stop.DNS_NOT_SYNCED, "n2", "n1"))
        ),
        "the DNS server on n1 had not read the API yet",
    ),
    "never sent": (
        recorded(CallOutcome.TIMED_OUT, Attempt()),
        "the call did not leave n2, for an unknown reason",
    ),
}
BALANCED = {
    "fault of a pod behind another node": (
        outside(database(), PodLoss("default/db-0", 1.0, **LATE), policy="Cluster"),
        (
            "pod db-0 was not reached: packets were lost or delayed in a pod's network, after "
            "the fault PodLoss('default/db-0', 1.0) began"
        ),
    ),
    "no rule after a reboot": (
        outside(database(), Bounce("n2", start=At(20), end=For(1)), policy="Cluster"),
        (
            "the proxy of n2 was behind on Service db: it had no rule for *: host n2 was down "
            "until 21.0 s, after the fault Bounce('n2') began"
        ),
    ),
    "no load balancer yet": (
        outside(
            database(),
            StopActor("m1/cloud-controller-manager", start=At(0), end=For(99)),
            during=(1, 3),
        ),
        (
            "Service db had no load balancer: cloud-controller-manager on m1 was stopped, after "
            "the fault StopActor('m1/cloud-controller-manager') began"
        ),
    ),
    "no pod": (
        outside(),
        (
            "no node had passed the health checks of the load balancer of Service db: it "
            "selects no pod"
        ),
        "Change spec.selector of Service db: give it the labels of the pods",
    ),
    "node crashed": (
        outside(database(), Crash("n1", start=At(20))),
        (
            "n1, to which the load balancer sent the call, did not answer: host n1 was down, "
            "after the fault Crash('n1') began"
        ),
    ),
    "node of an open connection crashed": (
        outside(
            database(), Crash("n1", start=At(20)), keep_alive=True, during=(20, 20.4), until=24
        ),
        (
            "n1, to which the load balancer sent the call, did not answer: host n1 was down, "
            "after the fault Crash('n1') began"
        ),
    ),
    "cut between nodes": (
        outside(database(), Cut("n1", "n2", **LATE), policy="Cluster"),
        (
            "pod db-0 on n1 did not answer: the link between n2 and n1 was cut, after the fault "
            "Cut('n1', 'n2') began"
        ),
    ),
    "proxies stopped": (
        outside(
            database(),
            StopActor("n1/kube-proxy", **NOW),
            StopActor("n2/kube-proxy", **NOW),
            policy="Cluster",
        ),
        (
            "no node had passed the health checks of the load balancer of Service db: "
            "kube-proxy on n2 was stopped, after the fault StopActor('n2/kube-proxy') began"
        ),
    ),
    "source ranges": (
        outside(database(), spec={"loadBalancerSourceRanges": ["10.0.0.0/8"]}, policy="Cluster"),
        "Service db does not admit the address of the client",
        "Change spec.loadBalancerSourceRanges of Service db: add the client's",
    ),
    "pod hangs behind open source ranges": (
        outside(database(**HANGS), spec={"loadBalancerSourceRanges": ["0.0.0.0/0"]}),
        (
            "pod db-0 on n1 hangs, and still gets calls: container db has the behaviour "
            "hang-seconds: 3"
        ),
        (
            "Change spec.template.metadata.annotations[behaviour.kactors.dev/hang-seconds] of "
            "StatefulSet db: fix the program that this behaviour stands for, or roll it back"
        ),
    ),
    "wrong target port": (
        outside(database(), spec={"ports": [{"port": 80, "targetPort": 81}]}),
        "pod db-0 on n1 does not listen on port 81",
        "Change spec.ports[0].targetPort of Service db: name a port of the pods",
    ),
    "fault of the pod": (
        outside(database(), PodLoss("default/db-0", 1.0, **LATE)),
        (
            "pod db-0 was not reached: packets were lost or delayed in a pod's network, after "
            "the fault PodLoss('default/db-0', 1.0) began"
        ),
    ),
    "delay": (
        outside(database(), Delay("admin", "*", Constant(0.7), **LATE)),
        (
            "n1, to which the load balancer sent the call, did not answer: packets between "
            "admin and n1 were lost or delayed, after the fault Delay('admin', '*', "
            "Constant(seconds=0.7)) began"
        ),
    ),
    "loss between nodes": (
        outside(database(), Loss("n1", "n2", 0.5, **LATE), policy="Cluster", during=(21, 30)),
        (
            "pod db-0 on n1 did not answer: packets between n2 and n1 were lost or delayed, "
            "after the fault Loss('n1', 'n2', 0.5) began"
        ),
    ),
    "no such port": (
        lost_calls(
            Calls("db", ["admin"], port=81),
            database(),
            service("db", type="LoadBalancer"),
            on=CLOUD,
        ),
        "Service db has no port 81, only 80",
        "Change spec.ports of Service db: add the port that is called",
    ),
    "Service deleted": (
        outside(database(), delete("db", "services", at_s=20)),
        (
            "there is no Service db in namespace default: kubernetes-admin deleted Service db, "
            "after the step Delete db began"
        ),
    ),
    "short hook": (
        outside(database(container=hook(sleep={"seconds": 1})), SPARE, TO_ZERO, during=(22, 24)),
        (
            "Service db had no ready pod on n1, and has externalTrafficPolicy: Local; the load "
            "balancer takes up to 10 s to notice that: the StatefulSet controller deleted pod "
            "db-0: kubernetes-admin changed spec.replicas from 1 to 0 of StatefulSet db, after "
            "the step Scale db to 0 began"
        ),
        (
            "Change spec.template.spec.containers[0].lifecycle.preStop of StatefulSet db: let "
            "the pod serve on, with `sleep: {seconds: 13}`"
        ),
    ),
    "instant command": (
        outside(database(container=hook(exec={"command": ["drain"]})), SPARE, TO_ZERO),
        (
            "Service db had no ready pod on n1, and has externalTrafficPolicy: Local; the load "
            "balancer takes up to 10 s to notice that: the StatefulSet controller deleted pod "
            "db-0: kubernetes-admin changed spec.replicas from 1 to 0 of StatefulSet db, after "
            "the step Scale db to 0 began"
        ),
        (
            "Change spec.template.spec.containers[0].lifecycle.preStop of StatefulSet db: let "
            "the pod serve on, with `sleep: {seconds: 13}`; a command or a request ends at once "
            "except in a real image"
        ),
    ),
    "controllers just stopped": (
        outside(pod(), SPARE, NO_CONTROLLERS, delete("db", at_s=20)),
        (
            "the proxy of n1 still sent calls to the deleted pod db: kube-controller-manager on "
            "m1 was stopped, after the fault StopActor('m1/kube-controller-manager') began"
        ),
    ),
    "no hook": (
        outside(database(), SPARE, TO_ZERO),
        (
            "Service db had no ready pod on n1, and has externalTrafficPolicy: Local; the load "
            "balancer takes up to 10 s to notice that: the StatefulSet controller deleted pod "
            "db-0: kubernetes-admin changed spec.replicas from 1 to 0 of StatefulSet db, after "
            "the step Scale db to 0 began"
        ),
        (
            "Change spec.template.spec.containers[0].lifecycle.preStop of StatefulSet db: let "
            "the pod serve on, with `sleep: {seconds: 13}`"
        ),
    ),
    "instant hook": (
        outside(database(container=hook(httpGet={"port": 8080})), SPARE, TO_ZERO),
        (
            "Service db had no ready pod on n1, and has externalTrafficPolicy: Local; the load "
            "balancer takes up to 10 s to notice that: the StatefulSet controller deleted pod "
            "db-0: kubernetes-admin changed spec.replicas from 1 to 0 of StatefulSet db, after "
            "the step Scale db to 0 began"
        ),
        (
            "Change spec.template.spec.containers[0].lifecycle.preStop of StatefulSet db: let "
            "the pod serve on, with `sleep: {seconds: 13}`; a command or a request ends at once "
            "except in a real image"
        ),
    ),
    "short grace period": (
        outside(database(terminationGracePeriodSeconds=1), SPARE, TO_ZERO),
        (
            "Service db had no ready pod on n1, and has externalTrafficPolicy: Local; the load "
            "balancer takes up to 10 s to notice that: the StatefulSet controller deleted pod "
            "db-0: kubernetes-admin changed spec.replicas from 1 to 0 of StatefulSet db, after "
            "the step Scale db to 0 began"
        ),
        "Change spec.template.spec.terminationGracePeriodSeconds of StatefulSet db: raise it",
    ),
    "hangs during its hook": (
        outside(
            database(container=hook(sleep={"seconds": 15}), behaviour={"hang-seconds": 20}),
            SPARE,
            TO_ZERO,
        ),
        (
            "pod db-0 on n1 hangs, and still gets calls: container db has the behaviour "
            "hang-seconds: 20"
        ),
        (
            "Change spec.template.metadata.annotations[behaviour.kactors.dev/hang-seconds] of "
            "StatefulSet db: fix the program that this behaviour stands for, or roll it back"
        ),
    ),
    "delay during its hook": (
        outside(
            database(container=hook(sleep={"seconds": 15})),
            SPARE,
            TO_ZERO,
            Delay("admin", "n1", Constant(0.7), **LATE),
        ),
        (
            "n1, to which the load balancer sent the call, did not answer: packets between "
            "admin and n1 were lost or delayed, after the fault Delay('admin', 'n1', "
            "Constant(seconds=0.7)) began"
        ),
    ),
    "controllers stopped": (
        outside(pod(), SPARE, NO_CONTROLLERS, delete("db", at_s=20), during=(35, 38)),
        (
            "the proxy of n1 still sent calls to the deleted pod db: kube-controller-manager on "
            "m1 was stopped, after the fault StopActor('m1/kube-controller-manager') began"
        ),
    ),
    "local pod not ready": (
        outside(
            database(
                behaviour={"hang-seconds": 18}, container=probe("readiness", failureThreshold=1)
            ),
            SPARE,
            during=(22, 24),
        ),
        (
            "Service db had no ready pod on n1, and has externalTrafficPolicy: Local: pod db-0 "
            "is running and not ready: Unhealthy: Readiness probe failed: ..."
        ),
        (
            "Change spec.template.metadata.annotations[behaviour.kactors.dev/hang-seconds] of "
            "StatefulSet db: fix the program that this behaviour stands for, or roll it back"
        ),
    ),
}
OTHERS = {
    "API: master down": (
        api(Crash("m1", start=At(5)), on=PLAIN),
        "host m1 was down, after the fault Crash('m1') began",
    ),
    "API: node down": (api(Crash("n1", start=At(5)), on=PLAIN), ""),
    "API: partition": (
        api(Partition((("m1",), ("m2",), ("m3",)), **NOW)),
        ("masters were partitioned, after the fault Partition((('m1',), ('m2',), ('m3',))) began"),
    ),
    "API: half of the packets lost": (api(Loss("m1", "m2", 0.5, **NOW)), ""),
    "finding: one of two faults": (
        headline(Crash("n1", start=At(5)), ClockJump("n2", 1, start=At(5.5))),
        ("After Crash n1 at 5 s: served: * of * calls of db were not served."),
    ),
    "finding: neither of two faults": (
        headline(
            ClockJump("n1", 1, start=At(1)),
            ClockJump("n2", 1, start=At(2)),
            db=database(behaviour={"hang-seconds": 6}),
        ),
        "served: * of * calls of db were not served.",
    ),
    "finding: the only step before it": (
        two_goals(database(**NO_IMAGE)),
        (
            "2 failures have the same cause, starting with one: 0 of 1 pods named db* run on "
            "nodes that are up."
        ),
    ),
    "finding: two goals with one root, after two steps": (
        headline(scale(0), Always("served, too", Served("db"), after=3)),
        "After Scale db to 0 at 5 s, 2 goals failed: 'served, too' and 'served'.",
    ),
    "overload of processors": (
        overloaded("cpu"),
        "The control plane was overloaded",
        "m1 was busy",
        "To do: make these requests rarer or cheaper, or give the masters more cores",
    ),
    "overload of memory": (
        overloaded("memory"),
        "The control plane was overloaded",
        "m1 was busy",
        (
            "To do: make these responses smaller, limit concurrent requests with the knob "
            "apiserver.flow_control.requests_max, or give the masters more memory"
        ),
    ),
    "connection: host down": (
        connection("no answer", Crash("n1", start=At(5))),
        (
            "it called n1:80: no answer; host n1 was down, after the fault Crash('n1') began (2 "
            "times)"
        ),
    ),
    "connection: process stopped": (
        connection("refused: nothing listens there", StopActor("n1/kubelet", **NOW)),
        (
            "it called n1:80: refused: nothing listens there; the fault StopActor('n1/kubelet') "
            "had affected n1 (2 times)"
        ),
    ),
    "connection: half of the packets lost": (
        connection("no answer", Loss("*", "*", 0.5, **NOW)),
        "it called n1:80: no answer; the fault Loss('*', '*', 0.5) had affected n1 (2 times)",
    ),
    "connection: reset": (
        connection("the connection was reset", Reset("n1", "n2", start=At(5))),
        (
            "it called n1:80: the connection was reset; the fault Reset('n1', 'n2') had affected "
            "n1 (2 times)"
        ),
    ),
    "connection: another link is cut": (
        connection("refused: nothing listens there", Cut("n1", "m1", **NOW)),
        "it called n1:80: refused: nothing listens there (2 times)",
    ),
}
CAUSES = {
    f"{group}: {name}": row
    for group, rows in {
        "end": ENDS, "restart": RESTARTS, "wait": WAITS, "name": NAMES, "call": CALLS,
        "outside": BALANCED, "other": OTHERS,
    }.items()
    for name, row in rows.items()
}  # fmt: skip


@pytest.fixture(scope="module")
def clusters():
    with Clusters() as started:
        yield started


@pytest.mark.parametrize("cause", CAUSES)
def test_an_explanation_names_the_planted_cause_and_no_other(clusters, cause):
    plant, *lines = CAUSES[cause]

    answers = clusters.answers(plant)

    assert answers, "the cause had no effect"
    assert {answer for answer in answers if not matches(answer, lines)} == set()
