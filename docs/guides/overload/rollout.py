from attrs import evolve

from kactors.scenario import *

SMALL = Machine(cores=4, memory_gib=3)
AGENTS = Watchers("agent", pods_of="agent", count=100)
SCENARIO = Scenario(
    name="rollout",
    topology=Topology.of(1, 2, dns_replicas=0, master_machine=SMALL, stands_for={"pods": 2500}),
    script=(Apply(daemon_set("agent"), at_s=1),),
    load=(AGENTS,),
    goals=(Always("the API server lives", NoOutOfMemory()),),
    chaos_s=10,
)
REMEDY = evolve(SCENARIO, load=(evolve(AGENTS, own_node=True),))  # only the pods of its node
