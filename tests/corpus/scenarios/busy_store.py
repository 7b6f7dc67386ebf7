"""Clients read and write two keys, watches are compacted, and a storm hits the masters.

What must hold: every answer fits the others, members and watch caches agree, nothing has two
leaders. It is written for no bug in particular.
"""

from kactors.scenario import (
    Always,
    ApiClients,
    NoTwoLead,
    Scale,
    Scenario,
    Storm,
    Topology,
    deployment,
)

SCENARIO = Scenario(
    name="busy-store",
    topology=Topology.of(
        masters=3, nodes=1, dns_replicas=0, knobs={"apiserver.compaction_seconds": 5.0}
    ),
    workload=(deployment("web", replicas=2),),
    api_clients=ApiClients(4, keys=2, period_s=0.15),
    script=(
        Scale("web", replicas=4, at_s=6),
        Scale("web", replicas=2, at_s=12),
        Scale("web", replicas=3, at_s=18),
    ),
    faults=Storm(
        ("delay", "hold", "isolate", "bounce", "pause", "clock-jump", "late-cache"),
        most=8,
        knobs=False,
    ),
    goals=(Always("nothing has two leaders", NoTwoLead()),),
    chaos_s=28,
    converge_s=180,
)
