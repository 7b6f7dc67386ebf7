"""Makes fewer calls to a Service while their outcome is certain.

During such a lull, calls are counted at the usual rate with that outcome, so the share of lost
calls in any minute stays the same. The clients still make a few, to notice what the endpoints do
not show. Any change ends the lull before it can affect a call.
"""

from collections.abc import Container
from typing import Final

from kactors.api.meta import labels_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.cluster.traffic import Call, Traffic
from kactors.runtime import Event
from kactors.scenario.clients import Calls
from kactors.scenario.runner.ground_truth import Change, GroundTruth

#: Within this time every node knows of a change, and a call without an answer has timed out.
_SETTLED_S: Final = 3.0
#: So many calls in a row must have had one outcome; two for each client.
_ALIKE_MIN: Final = 12
_ROUTING: Final = ("services", "networkpolicies")


class SteadyCalls:
    """The calls to one port of a Service, with their lulls.

    A lull needs that the same pods have got the calls for a while, and that they all serve and are
    not told to stop. A Service without endpoints is steady, too.
    """

    def __init__(self, traffic: Traffic, calls: Calls, truth: GroundTruth) -> None:
        self._traffic, self._service, self._truth = traffic, calls.service_key, truth
        self._spacing_s = calls.period_s / len(calls.hosts)
        self._pods = self._called_pods()
        self._changed_s = traffic.now()
        #: The latest calls that were made, as long as they have had one outcome.
        self._alike: list[Call] = []
        #: The true time at which the next call of a lull counts as made.
        self._due_s = 0.0
        self._counted: list[tuple[float, Call]] = []
        truth.on_change.append(self._note_change)

    def take(self, healthy: Container[str] | None) -> list[tuple[float, Call]]:
        """Return the calls of the last second, each with the true time of its beginning.

        Args:
            healthy: the uids of the pods that serve for certain, and are not being deleted; None
                if every call has to be made.
        """
        traffic = self._traffic
        while traffic.latest:
            call = traffic.latest.popleft()
            if self._alike and call.outcome is not self._alike[-1].outcome:
                self._end_lull()
            if traffic.lull is None:
                self._counted.append((call.began_s, call))
            self._alike = [*self._alike[1 - _ALIKE_MIN :], call]
        self._count_lull()
        is_settled = traffic.now() >= self._changed_s + _SETTLED_S
        if healthy is None or not all(uid in healthy for uid in self._pods):
            self._end_lull()
        elif traffic.lull is None and is_settled and len(self._alike) == _ALIKE_MIN:
            traffic.lull, self._due_s = Event(), traffic.now() + self._spacing_s / 2
        counted, self._counted = self._counted, []
        return counted

    def _count_lull(self) -> None:
        """Repeat the latest calls in turn, since they may have gone to several workloads."""
        now_s = self._traffic.now()
        while self._traffic.lull is not None and self._due_s < now_s:
            self._counted.append((self._due_s, self._alike[0]))
            self._alike.append(self._alike.pop(0))
            self._due_s += self._spacing_s

    def _end_lull(self) -> None:
        self._count_lull()
        if self._traffic.lull is not None:
            self._traffic.lull.set()
        self._traffic.lull, self._changed_s, self._alike = None, self._traffic.now(), []

    def _owns(self, endpoint_slice: Object) -> bool:
        name = labels_of(endpoint_slice).get("kubernetes.io/service-name")
        return (namespace_of(endpoint_slice), name) == self._service

    def _called_pods(self) -> set[str]:
        """Return the uids of the pods to which any node may send calls."""
        slices = filter(self._owns, self._truth.objects("endpointslices").values())
        endpoints = [endpoint for obj in slices for endpoint in obj.get("endpoints") or ()]
        called = [endpoint for endpoint in endpoints if field(endpoint, "conditions", "ready")]
        service = self._truth.get("services", *self._service) or {}
        if not called or field(service, "spec", "internalTrafficPolicy") == "Local":
            # A node without a ready endpoint falls back on those that terminate.
            called += [end for end in endpoints if field(end, "conditions", "serving")]
        return {field(endpoint, "targetRef", "uid", default="") for endpoint in called}

    def _note_change(self, change: Change) -> None:
        obj = change.after or change.before or {}
        if change.resource == "endpointslices" and self._owns(obj):
            ports_before, ports = ((s or {}).get("ports") for s in (change.before, change.after))
            if ports == ports_before and self._called_pods() == self._pods:
                return
        elif change.resource not in _ROUTING and uid_of(obj) not in self._pods:
            return
        self._pods = self._called_pods()
        self._end_lull()
