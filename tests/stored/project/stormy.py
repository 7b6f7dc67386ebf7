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
