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
