from pathlib import Path

from kactors.search.user_code import import_from

import_from(Path('/project'))

from one_pod import SCENARIO


# -- as it was run ------------------------------------------------------------
# web is ready: 0 of 1 pods of web are ready; pod web-64b75cd6fb-nshqt is running and not ready on node n1: host n1 was down, after the fault Bounce('n1') began
# Trigger:   5.0 s  the fault Bounce('n1') began
#            5.0 s  host n1 was down
#           59.8 s  node n1 became not ready: Kubelet stopped posting node status
# Blocker: pod web-64b75cd6fb-nshqt is not evicted from the lost node n1
#            because host n1 was down
import attrs  # noqa: E402 - this end is appended to a file

from kactors.scenario import (  # noqa: E402
    At,
    Bounce,
    Cut,
    FaultPlan,
    For,
    NodePool,
    Topology,
)

BUILD = '0.4.0+e86b00073691'
SEED = 0
SCENARIO = attrs.evolve(
    SCENARIO,
    topology=Topology(masters=1, pools=(NodePool(count=1),)),
    faults=FaultPlan((
        Cut('m1', 'n1', start=At(1), end=For(1)),
        Bounce('n1', start=At(5), end=For(70)),
    )),
)
