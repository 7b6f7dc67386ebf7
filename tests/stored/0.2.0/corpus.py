# kactors replay and kactors shrink plant this bug: tests.corpus k8s#24597
"""The masters are cut off from all nodes.

What must hold: nobody panics. When all nodes are silent at the same time it is not they that are
broken, and no pod is evicted.
"""

from kactors.scenario import (
    Always,
    At,
    Bounce,
    FaultPlan,
    For,
    KillActor,
    NoPodsDeleted,
    Partition,
    Scenario,
    Topology,
    deployment,
    pod_template,
)

#: Longer than two nodes' signs of life lie apart (10 s), and 5 s until the controller looks.
_SOON = [
    {"key": f"node.kubernetes.io/{why}", "effect": "NoExecute", "tolerationSeconds": 20}
    | {"operator": "Exists"}
    for why in ("unreachable", "not-ready")
]

SCENARIO = Scenario(
    name="masters-unheard",
    topology=Topology.of(
        masters=1, nodes=3, dns_replicas=0, knobs={"node-lifecycle.grace.monitor": 25.0}
    ),
    workload=(deployment("web", replicas=4, template=pod_template("web", tolerations=_SOON)),),
    faults=FaultPlan(
        (
            KillActor("n1/kubelet", start=At(2)),
            Partition((("m1",), ("n1", "n2", "n3")), start=At(5), end=For(80)),
            KillActor("m1/kube-scheduler", start=At(12)),
            Bounce("n2", start=At(20), end=For(2)),
        )
    ),
    goals=(Always("nobody is evicted", NoPodsDeleted("web")),),
    chaos_s=95,
    converge_s=180,
)


# -- as it was run ------------------------------------------------------------
# k8s#24597: nobody is evicted: pod web-58664d6db9-nshqt is being deleted, pod web-58664d6db9-v8kv5 is being deleted, pod web-58664d6db9-dswvf is being deleted
import attrs  # noqa: E402 - this end is appended to a file

from kactors.scenario import (  # noqa: E402
    At,
    Bounce,
    FaultPlan,
    For,
    KillActor,
    NodePool,
    Partition,
    Topology,
)

BUILD = '0.2.0+84bf30de4be9'
SEED = 0
SCENARIO = attrs.evolve(
    SCENARIO,
    topology=Topology(masters=1, pools=(NodePool(count=3),), dns_replicas=0, knobs=(('node-lifecycle.grace.monitor', 25.0),)),
    faults=FaultPlan((
        KillActor('n1/kubelet', start=At(2)),
        Partition((('m1',), ('n1', 'n2', 'n3')), start=At(5), end=For(80)),
        KillActor('m1/kube-scheduler', start=At(12)),
        Bounce('n2', start=At(20), end=For(2)),
    )),
)
