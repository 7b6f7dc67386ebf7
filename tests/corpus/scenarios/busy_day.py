"""A busy day on one master and two nodes that are nearly full, in a storm drawn from the seed.

What must hold: once everything is healed, all is there that was asked for, and nothing else. It is
written for no bug in particular.
"""

from kactors.scenario import (
    Apply,
    Completed,
    Delete,
    Eventually,
    Ready,
    Scale,
    Scenario,
    SetImage,
    Storm,
    Topology,
    deployment,
    job,
    pod_template,
    service,
    stateful_set,
)

_CONTAINER = {"name": "web", "image": "web:1", "resources": {"requests": {"cpu": "1900m"}}}

SCENARIO = Scenario(
    name="busy-day",
    topology=Topology.of(
        masters=1,
        nodes=2,
        dns_replicas=0,
        # A node that is silent for a moment is lost: the day is short.
        knobs={"kubelet.lease_seconds": 10, "node-lifecycle.grace.monitor": 12.0},
    ),
    workload=(
        deployment("web", replicas=3, template=pod_template("web", containers=[_CONTAINER])),
        deployment("old", replicas=2),
        service("web"),
        stateful_set("db", replicas=2),
    ),
    script=(
        Apply((job("long", completions=4, parallelism=2, seconds=30),), at_s=1),
        Scale("web", replicas=4, at_s=3),
        Delete("old", at_s=5),
        Delete("long", kind="jobs", at_s=7),
        SetImage("web", image="web:2", at_s=10),
        Apply((job("short", completions=3, seconds=2),), at_s=13),
        SetImage("db", image="db:2", kind="statefulsets", at_s=15),
        Scale("web", replicas=3, at_s=18),
        Scale("web", replicas=4, at_s=19),
    ),
    faults=Storm(most=12, knobs=False),
    goals=(
        Eventually("web is complete", Ready("web", replicas=4)),
        Eventually("the short job has completed", Completed("short", 3)),
    ),
    chaos_s=30,
    converge_s=180,
)
