"""Fails: one of three masters is lost while their cores are 70 % busy.

The other two would need 105 %. Lists take longer and longer; when they pass their timeout, the work
for them is wasted, and the retries add more.
"""

from kactors.scenario import (
    Always,
    ApiClients,
    At,
    Bounce,
    FaultPlan,
    For,
    Listers,
    LoadServed,
    Machine,
    Scenario,
    Topology,
    deployment,
)

SCENARIO = Scenario(
    name="master-lost-at-load",
    topology=Topology.of(
        masters=3,
        nodes=1,
        dns_replicas=0,
        master_machine=Machine(cores=2, memory_gib=8),
        stands_for={"pods": 2500},
    ),
    workload=(deployment("web", 2),),
    load=(Listers("tools", count=156, period_s=10, timeout_s=3),),
    api_clients=ApiClients(2),
    faults=FaultPlan((Bounce("m3", start=At(12), end=For(28)),)),
    goals=(
        Always(
            "three masters serve the tools",
            LoadServed("tools", share=0.95),
            until=12,
            baseline=True,
        ),
        Always("two masters serve the tools", LoadServed("tools", share=0.8), after=20, until=40),
    ),
    chaos_s=40,
    converge_s=60,
)
