"""Played by hand: played.

What was done, in seconds since the cluster was ready:

        0.002 s  Apply ConfigMap played
        0.003 s  Isolate('n1', start=At(0), end=For(3.0))
"""

from kactors.scenario import (
    Apply,
    At,
    Calls,
    FaultPlan,
    For,
    Isolate,
    Scenario,
    Topology,
)

SEED = 0
SCENARIO = Scenario(
    name='played',
    topology=Topology.of(masters=1, nodes=2),
    workload=(
        {'apiVersion': 'apps/v1',
             'kind': 'Deployment',
             'metadata': {'name': 'web', 'namespace': 'default'},
             'spec': {'replicas': 3,
                      'selector': {'matchLabels': {'app': 'web'}},
                      'template': {'metadata': {'labels': {'app': 'web'}},
                                   'spec': {'containers': [{'name': 'web',
                                                            'image': 'web:1',
                                                            'ports': [{'containerPort': 8080}]}]}}}},
        {'apiVersion': 'v1',
             'kind': 'Service',
             'metadata': {'name': 'web', 'namespace': 'default'},
             'spec': {'selector': {'app': 'web'}, 'ports': [{'port': 80, 'targetPort': 8080}]}},
    ),
    script=(
        Apply(({'apiVersion': 'v1', 'kind': 'ConfigMap', 'metadata': {'name': 'played', 'namespace': 'default'}, 'data': {'key': 'value'}},), at_s=0.002),
    ),
    faults=FaultPlan((
        Isolate('n1', start=At(0.003), end=For(3.0)),
    )),
    goals=(
        # What must hold? For example:
        # Always("web keeps running", Running("web", pods=1)),
        # Eventually("all of web is ready again", Ready("web"), after=10),
        # Always("nothing has two leaders", NoTwoLead()),
    ),
    calls=(
        Calls('web'),
    ),
    come_up_s=900.0,
    chaos_s=5.003,
)
