"""A storm: everything that can go wrong, drawn anew for every seed.

What must hold: whatever is done to masters, nodes, links, disks and clocks for two minutes, as
long as no more than a minority of masters is down at a time: once a random core of the hosts is
healed, and the rest left as it is, the cluster comes round, its Deployment is complete with the
image that it was given meanwhile, and its StatefulSet never had two pods of one name at work. The
StatefulSet is whole again and the Job is over, unless they have a pod on a node that is never
healed: both must wait for its end.

Why it is interesting: its combinations of faults are in no hand-written scenario.
"""

from kactors.scenario import (
    Always,
    ApiClients,
    Apply,
    Calls,
    Eventually,
    OnePodEach,
    Ready,
    Scale,
    Scenario,
    SetImage,
    Storm,
    Topology,
    deployment,
    job,
    service,
    stateful_set,
)

SCENARIO = Scenario(
    name="storm",
    topology=Topology.of(masters=3, nodes=6),
    workload=(
        deployment("web", replicas=18),
        service("web"),
        stateful_set("db", replicas=3),
        service("db", clusterIP="None"),
    ),
    script=(
        # In the workload, the Job would complete before the storm. Faults make its pods fail.
        Apply(
            job("count", completions=24, parallelism=3, seconds=8, backoffLimit=30),
            at_s=0,
            patience_s=300,
        ),
        SetImage("web", image="web:2", at_s=30, patience_s=300),
        Scale("web", replicas=24, at_s=70, patience_s=300),
    ),
    calls=(Calls("web", period_s=1.0, hosts=("n1", "n2", "n3")),),
    api_clients=ApiClients(2),
    faults=Storm(),
    goals=(
        Always("no name has two pods at work", OnePodEach("db")),
        Eventually("the rollout is done", Ready("web", replicas=24, image="web:2"), after=70),
    ),
    chaos_s=120,
    converge_s=600,
    core="random",
)
