'Database orders is created.'

from kactors.operators.snapshots import Has, Mentioned, MoreThan, Settled  # noqa: F401
from kactors.scenario import Always, Eventually, Logged, Not  # noqa: F401
from kactors.scenario import Apply, Delete, NodePool, Patch, Scenario, Topology  # noqa: F401
from kactors.operators.installation import Installation

OPERATOR = Installation('python polling_operator.py', ('database.yaml',), '')
SAMPLES = ({'apiVersion': 'example.com/v1',
  'kind': 'Database',
  'metadata': {'name': 'orders', 'namespace': 'default'},
  'spec': {'image': 'postgres:17'}},)

SCENARIO = Scenario(
    name='orders-create',
    topology=Topology(masters=1, pools=(NodePool(count=3, capacity={'cpu': '64', 'memory': '512Gi'}),), dns_replicas=1, knobs={'client.ping': 600, 'election.lease_duration': 600, 'election.renew_deadline': 300, 'election.retry_period': 60, 'kubelet.lease_seconds': 600, 'node-lifecycle.grace.monitor': 1800}, detail='fast'),
    workload=OPERATOR.objects,
    controllers=OPERATOR.controllers,
    programs=(OPERATOR.program(),),
    script=(
        Apply(SAMPLES, at_s=1),
    ),
    goals=(),
    chaos_s=2,
    converge_s=180,
)


# -- as it was run ------------------------------------------------------------
# crash after create configmaps, number 1
# The cluster did not end as it does without faults, though it had time to recover: there are 2 configmaps named orders*; without faults 1
import attrs  # noqa: E402 - this end is appended to a file

from kactors.scenario import (  # noqa: E402
    Bounce,
    Delivered,
    FaultPlan,
    For,
    NodePool,
    Topology,
    When,
)

BUILD = '0.2.0+84bf30de4be9'
SEED = 0
REFERENCE = True
SCENARIO = attrs.evolve(
    SCENARIO,
    topology=Topology(masters=1, pools=(NodePool(count=3, capacity=(('cpu', '64'), ('memory', '512Gi'))),), dns_replicas=1, knobs=(('client.ping', 600), ('election.lease_duration', 600), ('election.renew_deadline', 300), ('election.retry_period', 60), ('kubelet.lease_seconds', 600), ('node-lifecycle.grace.monitor', 1800)), detail='fast'),
    faults=FaultPlan((
        Bounce('polling_operator', start=When(Delivered(tag='api.request', source='*/kube-apiserver-http*', target='*/kube-apiserver*', where={'resource': 'configmaps', 'verb': 'create'})), end=For(4.0)),
    )),
    chaos_s=14,
)
