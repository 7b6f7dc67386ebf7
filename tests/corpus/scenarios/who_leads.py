"""Clocks jump, and masters are cut off: who leads?

What must hold: of each component that only one may be, only one is at work.
"""

from kactors.scenario import (
    Always,
    NoTwoLead,
    Scenario,
    Storm,
    Topology,
    deployment,
)

SCENARIO = Scenario(
    name="who-leads",
    topology=Topology.of(masters=3, nodes=1, dns_replicas=0),
    workload=(deployment("web", replicas=2),),
    faults=Storm(("clock-jump", "isolate", "kill-actor"), most=6, knobs=False),
    goals=(Always("nothing has two leaders", NoTwoLead()),),
    chaos_s=54,
    converge_s=180,
)
