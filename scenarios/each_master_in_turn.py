"""Each master is lost for seventy seconds, one after another.

What must hold: whichever master is lost, the other two carry out requests before it is back,
pods run on, no pod is evicted, and clients of the API are answered again within seconds. New pods
may need a minute, because a kubelet that was connected to the lost master is blind for up to 45 s.

Why it is interesting: each loss takes another set of leaders along, and the last two hit a cluster
that has just come round. A replica that came back and only seems to take part is found out when the
next one goes: the quorum needs it then.
"""

from kactors.scenario import (
    Always,
    ApiAnswers,
    ApiClients,
    At,
    Bounce,
    Eventually,
    FaultPlan,
    For,
    NodesReady,
    NoPodsDeleted,
    NoTwoLead,
    Ready,
    Running,
    Scale,
    Scenario,
    Topology,
    deployment,
    service,
)

SCENARIO = Scenario(
    name="each-master-in-turn",
    topology=Topology.of(masters=3, nodes=10),
    workload=(deployment("web", replicas=40), service("web")),
    api_clients=ApiClients(2),
    faults=FaultPlan(
        (
            Bounce("m1", start=At(10), end=For(70)),
            Bounce("m2", start=At(95), end=For(70)),
            Bounce("m3", start=At(180), end=For(70)),
        )
    ),
    script=(
        Scale("web", replicas=44, at_s=12),
        Scale("web", replicas=48, at_s=97),
        Scale("web", replicas=52, at_s=182),
    ),
    goals=(
        Always("pods run on", Running("web", pods=40)),
        Always("nobody is evicted", NoPodsDeleted("web")),
        Always("no node is taken for lost", NodesReady()),
        Always("nothing has two leaders", NoTwoLead()),
        Eventually("writes go on without m1", ApiAnswers(5, writes=True), after=16, within=15),
        Eventually("there are more without m1", Ready("web", replicas=44), after=12, within=67),
        Eventually("writes go on without m2", ApiAnswers(5, writes=True), after=101, within=15),
        Eventually("there are more without m2", Ready("web", replicas=48), after=97, within=67),
        Eventually("writes go on without m3", ApiAnswers(5, writes=True), after=186, within=15),
        Eventually("there are more without m3", Ready("web", replicas=52), after=182, within=67),
    ),
    chaos_s=252,
    converge_s=120,
)
