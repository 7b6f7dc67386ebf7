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


# -- as it was run ------------------------------------------------------------
# web has two pods: not within 5 s: 1 of 2 pods of web are ready
import attrs  # noqa: E402 - this end is appended to a file

from kactors.scenario import (  # noqa: E402
    At,
    FaultPlan,
    NodePool,
    Pause,
    Topology,
    Until,
)

BUILD = '0.1.0+e47d089e0298'
SEED = 1
SCENARIO = attrs.evolve(
    SCENARIO,
    topology=Topology(masters=1, pools=(NodePool(name='default', count=2, capacity=(('cpu', '4'), ('ephemeral-storage', '100Gi'), ('memory', '16Gi'), ('pods', '110')), labels=(), taints=()),), zones=('zone-a', 'zone-b', 'zone-c'), dns_replicas=2, cloud=None, knobs=(('cloud.calls_per_minute', 60), ('kube-proxy.min_sync_seconds', 0.0), ('node-lifecycle.rates.unhealthy_share', 0.9))),
    faults=FaultPlan((
        Pause('m1', start=At(1.698), end=Until(4.303)),
        Pause('@leader', start=At(1.846), end=Until(3.763)),
        Pause('m1', start=At(8.318), end=Until(11.64)),
        Pause('@leader', start=At(16.495), end=Until(23.0)),
    )),
)
