"""A single pod does not survive the loss of its node."""

from kactors.scenario import (
    Always,
    At,
    Bounce,
    Cut,
    FaultPlan,
    For,
    Ready,
    Scenario,
    Topology,
    deployment,
)

SCENARIO = Scenario(
    name="one-pod",
    topology=Topology.of(masters=1, nodes=1),
    workload=(deployment("web", replicas=1),),
    faults=FaultPlan(
        (Cut("m1", "n1", start=At(1), end=For(1)), Bounce("n1", start=At(5), end=For(70)))
    ),
    goals=(Always("web is ready", Ready("web")),),
    chaos_s=80,
)


# -- as it was run ------------------------------------------------------------
# web is ready: 0 of 1 pods of web are ready; pod web-64b75cd6fb-nshqt is running and not ready: host n1 was down
import attrs  # noqa: E402 - this end is appended to a file

from kactors.scenario import (  # noqa: E402
    At,
    Bounce,
    Cut,
    FaultPlan,
    For,
    NodePool,
    Topology,
)

BUILD = '0.2.0+84bf30de4be9'
SEED = 0
SCENARIO = attrs.evolve(
    SCENARIO,
    topology=Topology(masters=1, pools=(NodePool(count=1),)),
    faults=FaultPlan((
        Cut('m1', 'n1', start=At(1), end=For(1)),
        Bounce('n1', start=At(5), end=For(70)),
    )),
)
