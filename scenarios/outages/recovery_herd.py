"""Fails: an API server restarts, and 300 informers list all pods at once.

They had come one by one, and their watches cost nearly nothing. But the new cache has no history,
so no watch can resume. 300 lists need 7.5 GB; the server is killed, and meets the same herd again.
"""

from kactors.scenario import (
    Always,
    At,
    Eventually,
    FaultPlan,
    KillActor,
    Leads,
    LoadServed,
    Machine,
    Scenario,
    Topology,
    Watchers,
    deployment,
)

SCENARIO = Scenario(
    name="recovery-herd",
    topology=Topology.of(
        masters=1,
        nodes=2,
        dns_replicas=0,
        master_machine=Machine(cores=4, memory_gib=4),
        stands_for={"pods": 2500},
    ),
    workload=(deployment("web", 2),),
    load=(Watchers("agent", count=300, protobuf=True, ramp_s=15),),
    faults=FaultPlan((KillActor("m1/kube-apiserver", start=At(20)),)),
    goals=(
        Eventually("the agents watch", LoadServed("agent"), after=16, within=4, baseline=True),
        Eventually("the agents watch again", LoadServed("agent"), after=22, within=22),
        Always("a scheduler leads again", Leads("scheduler"), after=45),
    ),
    chaos_s=46,
    converge_s=60,
)
