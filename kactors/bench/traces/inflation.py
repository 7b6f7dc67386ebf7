"""Fills a cluster with random jobs of a trace that never end, to see how much of it can be used.

Source: Verma, Korupolu and Wilkes, "Evaluating job packing in warehouse-scale computing", IEEE
Cluster 2014, which calls this workload inflation.
"""

from collections.abc import Iterator, Sequence
from itertools import chain, count
from typing import Final

import attrs

from kactors.api.objects import Object, replaced
from kactors.bench.notices import assumption
from kactors.bench.traces.cells import resource_name
from kactors.bench.traces.events import (
    GPU,
    SECOND,
    Event,
    NodeChange,
    PodArrival,
    Trace,
    TraceError,
    gang_of,
)
from kactors.bench.traces.gpu_sharing import GPU_MILLI
from kactors.runtime.random import stream
from kactors.scheduler.node_info import NodeFacts
from kactors.scheduler.requirements import requirements_of

_PODS_MAX: Final = 2_000_000

#: The pods of a gang, or a single pod, and their total request of the inflated resource.
_Job = tuple[Sequence[PodArrival], int]


@attrs.frozen
class Inflation:
    """The demand to which a workload is inflated.

    Attributes:
        resource: the resource by which the demand is measured, such as ``gpu`` or ``cpu``.
        percent: the total request of all pods, in percent of the capacity of all nodes.
    """

    resource: str
    percent: float

    def __str__(self) -> str:
        return f"{self.resource}={self.percent:g}%"

    def resource_in(self, trace: Trace) -> str:
        """Return the name that the resource has in a trace."""
        name = resource_name(self.resource) or self.resource
        return GPU_MILLI if name == GPU and trace.shares_gpus else name

    def of(self, trace: Trace, seed: int = 0) -> Trace:
        """Return the inflated trace, in which each second adds one percent to the demand.

        All jobs arrive in a random order, followed by random copies of them, for as long as the
        demand is not exceeded. The order of the nodes is random too, since it can break ties.

        Raises:
            TraceError: nodes or pods lack the resource, or there would be too many or no pods.
        """
        resource, notes = self.resource_in(trace), list(trace.notes)
        nodes: dict[str, Object] = {}
        members: dict[object, list[PodArrival]] = {}
        has_changes = False
        for number, event in enumerate(trace.events()):
            if isinstance(event, PodArrival):
                key = gang_of(event.pod) if event.gang_size else number
                members.setdefault(key, []).append(event)
            elif event.node is not None and event.name not in nodes:
                nodes[event.name] = event.node
                has_changes |= event.at_ns > 0
            else:
                has_changes = True
        if has_changes:
            text = (
                "with inflation all nodes exist from the start, and never change; leave out "
                "--inflate to replay their changes"
            )
            notes.append(assumption("inflated-nodes", text))
        jobs = [(pods, sum(_request(pod, resource) for pod in pods)) for pods in members.values()]
        capacity = sum(NodeFacts.of(node).allocatable.get(resource) for node in nodes.values())
        requested = sum(request for _, request in jobs)
        if not capacity or not requested:
            raise TraceError(
                f"the trace cannot be inflated to {self}, because no "
                f"{'pod requests' if capacity else 'node has'} {resource}; its resources are "
                f"{', '.join(trace.resources)}"
            )
        if trace.pods * self.percent / 100 * capacity / requested > _PODS_MAX:
            raise TraceError(f"{self} would take over {_PODS_MAX:,} pods: use fewer nodes")
        changes = [NodeChange(0, name, "put", node) for name, node in nodes.items()]
        stream(seed, "inflation", "nodes").shuffle(changes)
        arrivals = list(self._arrivals(jobs, capacity, seed))
        if not arrivals:
            raise TraceError(f"the first job alone exceeds {self}: add nodes, or raise the demand")
        events: list[Event] = [*changes, *arrivals]
        end_ns = round(self.percent * SECOND)
        return attrs.evolve(
            trace,
            events=events.__iter__,
            pods=len(arrivals),
            nodes=len(nodes),
            span_ns=end_ns,
            until_ns=end_ns,
            notes=tuple(notes),
        )

    def _arrivals(self, jobs: Sequence[_Job], capacity: int, seed: int) -> Iterator[PodArrival]:
        random, demand = stream(seed, "inflation", "jobs"), 0
        originals = ((0, job) for job in random.sample(jobs, len(jobs)))
        copies = ((number, random.choice(jobs)) for number in count(1))
        for copy, (pods, request) in chain(originals, copies):
            demand += request
            if 100 * demand > self.percent * capacity:
                return
            suffix = f"-copy-{copy}" if copy else ""
            job = "/".join(gang_of(pods[0].pod)) + suffix if pods[0].gang_size else ""
            for arrival in pods:
                yield arrival._replace(
                    at_ns=100 * SECOND * demand // capacity,
                    pod=_renamed(arrival.pod, suffix) if copy else arrival.pod,
                    duration_ns=None,
                    lifetime_ns=None,
                    job=job,
                    job_size=len(pods),
                    recorded_wait_ns=None,
                )


def _request(arrival: PodArrival, resource: str) -> int:
    pod = arrival.pod
    return requirements_of(pod["spec"], pod["metadata"]["namespace"]).requests.get(resource)


def _renamed(pod: Object, suffix: str) -> Object:
    if "schedulingGroup" in pod["spec"]:
        pod = replaced(pod, gang_of(pod)[1] + suffix, "spec", "schedulingGroup", "podGroupName")
    return replaced(pod, pod["metadata"]["name"] + suffix, "metadata", "name")
