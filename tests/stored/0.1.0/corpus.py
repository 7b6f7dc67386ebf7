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

_SOON = [
    {"key": f"node.kubernetes.io/{why}", "effect": "NoExecute", "tolerationSeconds": 5}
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
            Partition((("m1",), ("n1", "n2", "n3")), start=At(5), end=For(65)),
            KillActor("m1/kube-scheduler", start=At(12)),
            Bounce("n2", start=At(20), end=For(2)),
        )
    ),
    goals=(Always("nobody is evicted", NoPodsDeleted("web")),),
    chaos_s=80,
    converge_s=180,
)


# -- as it was run ------------------------------------------------------------
# k8s#24597: nobody is evicted: web-747fcf9785-nshqt is being deleted, web-747fcf9785-v8kv5 is being deleted, web-747fcf9785-cdf6z is being deleted, and 1 more
import attrs  # noqa: E402 - this end is appended to a file

from kactors.scenario import (  # noqa: E402
    At,
    FaultPlan,
    For,
    NodePool,
    Partition,
    Topology,
)

BUILD = '0.1.0+e47d089e0298'
SEED = 0
SCENARIO = attrs.evolve(
    SCENARIO,
    topology=Topology(masters=1, pools=(NodePool(name='default', count=3, capacity=(('cpu', '4'), ('ephemeral-storage', '100Gi'), ('memory', '16Gi'), ('pods', '110')), labels=(), taints=()),), zones=('zone-a', 'zone-b', 'zone-c'), dns_replicas=0, cloud=None, knobs=()),
    faults=FaultPlan((
        Partition((('m1',), ('n1', 'n2', 'n3')), start=At(5), end=For(65)),
    )),
    chaos_s=72.0,
)
