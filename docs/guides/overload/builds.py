from attrs import evolve

from kactors.scenario import *

FAST = {"timing.scale": 0.2}

SCENARIO = Scenario(
    name="builds",
    topology=Topology.of(1, 1, dns_replicas=0, knobs=FAST | {"client.qps": 5, "client.burst": 10}),
    script=(Apply(deployment("builder", 30), at_s=1),),
    goals=(Eventually("the builders are reported", Ready("builder"), after=1, within=10),),
    chaos_s=12,
)
REMEDY = evolve(SCENARIO, topology=evolve(SCENARIO.topology, knobs=FAST | {"client.qps": 50}))
