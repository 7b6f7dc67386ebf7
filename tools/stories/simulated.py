"""Plays a story on kactors.

Each story has a cluster of its own, so that its result does not depend on which others are chosen.
"""

from typing import Final

from kactors.api.codec import decode, encode_value
from kactors.api.errors import ApiError
from kactors.api.objects import Object
from kactors.api.requests import ApiRequest
from kactors.client.rest import Client
from kactors.cluster import SimulatedCluster, Topology
from tools.stories.player import Request, Response, play
from tools.stories.story import Story, Trace, outages_of

_KNOBS: Final = {
    "node-lifecycle.grace.monitor": 86400.0,
    "node-lifecycle.grace.startup": 86400.0,
    "client.qps": 20.0,
    "client.burst": 500,
}
#: Renewals of Leases are much of the cost of an idle cluster, and only outages need them.
_LONG_LEASES: Final = {
    "election.lease_duration": 3000.0,
    "election.renew_deadline": 2000.0,
    "election.retry_period": 1000.0,
}
_STEP_SECONDS: Final = 4
#: Their controllers work every 15 seconds, and may need several rounds.
_LONGER_STEPS: Final = {"horizontalpodautoscalers": 47, "persistentvolumes": 18}
#: A step goes on while pods are added, as when a daemon is evicted until its node is full.
_GROWTH_SECONDS_MAX: Final = 60
#: Enough for a Lease to expire, and for informers to connect again.
_RECOVERY_SECONDS: Final = 40


class _SimulatedControlPlane:
    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster

    def call(self, request: Request) -> Response:
        async def send(client: Client) -> Response:
            body = b"" if request.body is None else encode_value(request.body)
            message = ApiRequest(*request._replace(body=body), client.session.config.token())
            try:
                answer = await client.impatient(1).call(message)
            except ApiError as refusal:
                return Response(refusal.code, refusal.status(), list(refusal.warnings))
            return Response(answer.code, decode(answer.body), list(answer.warnings))

        return self._cluster.call(send)

    def disturb(self, verb: str, component: str) -> None:
        world = self._cluster.world
        if verb != "start":
            world.hosts["m1"].keep_down(component)
            world.run_for(1)
        if verb != "stop":
            world.hosts["m1"].let_start(component)
            world.run_for(_RECOVERY_SECONDS)

    def settle(self) -> tuple[()]:
        longer = (seconds for resource, seconds in _LONGER_STEPS.items() if self.objects(resource))
        self._cluster.world.run_for(max(longer, default=_STEP_SECONDS) - 1)
        for _ in range(_GROWTH_SECONDS_MAX):
            pods = len(self.objects("pods"))
            self._cluster.world.run_for(1)
            if len(self.objects("pods")) <= pods:
                break
        return ()

    def objects(self, resource: str) -> list[Object]:
        return self._cluster.observer.objects(resource)


def simulate(story: Story, kubernetes: str, seed: int, steps: int) -> Trace:
    """Play a story's first steps on a control plane of a release such as ``1.34.3``."""
    release = kubernetes.rpartition(".")[0]
    knobs = _KNOBS if outages_of(story) else _KNOBS | _LONG_LEASES
    topology = Topology.of(masters=1, nodes=0, kubernetes=release, knobs=knobs, detail="fast")
    with SimulatedCluster(topology, seed) as cluster:
        cluster.wait_until_ready()
        return play(_SimulatedControlPlane(cluster), [story[:steps]])[0]
