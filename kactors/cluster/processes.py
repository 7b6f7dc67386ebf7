"""The times that the processes of a simulated cluster take to start again.

They are fitted to recordings of a real cluster on an idle machine; see docs/results/fidelity.md.
"""

from itertools import count
from typing import Final

import attrs

from kactors.actors import RestartCondition, RestartPolicy
from kactors.api.timing import Duration
from kactors.cluster.plan import Blueprint
from kactors.runtime import Random

#: From the start of a process until it serves, or sends its first request.
ETCD_START: Final = Duration(0.6)
APISERVER_START: Final = Duration(3.3, 0.15)
SCHEDULER_START: Final = Duration(0.9)
MANAGER_START: Final = Duration(0.9)
PROXY_START: Final = Duration(1.2)
#: kube-apiserver opens its port after this share of its start, and connections then wait for it.
APISERVER_LISTENS_AFTER: Final = 0.1

#: A process is restarted a second after any end. It may end by itself each time it loses a Lease.
_PROCESS_POLICY: Final = RestartPolicy(
    RestartCondition.PERMANENT, intensity=10, backoff=1, backoff_max=1
)

#: etcd exits at each error of its disk, however often. The other processes of its host run on.
ETCD_POLICY: Final = RestartPolicy(intensity=1_000_000, backoff=1, backoff_max=5)


def process_policy(
    blueprint: Blueprint, start: Duration, policy: RestartPolicy | None = None
) -> RestartPolicy | None:
    """Return the policy of a process on one host, whose starts after the first take time.

    Args:
        policy: the process's own policy, if it has one.
    """
    if not blueprint.has_upstream_delays:
        return policy
    starts, timing = count(), blueprint.timing

    def start_seconds(random: Random) -> float:
        return start.draw(random, timing) if next(starts) else 0.0

    return attrs.evolve(policy or _PROCESS_POLICY, start_seconds=start_seconds)
