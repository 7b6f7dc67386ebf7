"""A storm in the spelling of release 0.1.0, and a goal that cannot be met."""

from kactors.scenario import Eventually, Ready, Scenario, Storm, Topology, deployment

SCENARIO = Scenario(
    name="stormy",
    topology=Topology.of(masters=1, nodes=2),
    workload=(deployment("web", replicas=1),),
    faults=Storm(gusts=("full-disk", "cut", "pause"), most=4),
    goals=(Eventually("web has two pods", Ready("web", replicas=2), after=15, within=5),),
    chaos_s=20,
)


# -- as it was run ------------------------------------------------------------
# web has two pods: not within 5 s: 1 of 2 pods of web are ready
import attrs  # noqa: E402 - this end is appended to a file

from kactors.scenario import (  # noqa: E402
    At,
    FaultPlan,
    NodePool,
    Pause,
    Topology,
    Until,
)

BUILD = '0.2.0+84bf30de4be9'
SEED = 0
SCENARIO = attrs.evolve(
    SCENARIO,
    topology=Topology(masters=1, pools=(NodePool(count=2),)),
    faults=FaultPlan((
        Pause('m1', start=At(8.073), end=Until(11.552)),
        Pause('n1', start=At(10.524), end=Until(16.719)),
        Pause('m1', start=At(11.561), end=Until(19.913)),
    )),
)
