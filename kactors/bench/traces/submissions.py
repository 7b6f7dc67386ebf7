"""Pods that are submitted together, which stay one record until a replay needs them."""

from collections.abc import Collection, Iterator
from typing import Final, NamedTuple

from kactors.api.objects import Object
from kactors.bench.traces.events import Amounts, NodeChange, PodArrival, pod_spec
from kactors.evidence.notice import Notice

CORE: Final = 1000


class Origin(NamedTuple):
    """The place in a file from which a submission comes.

    Attributes:
        file: the index of the file in its trace.
        identity: the name of the format, and the values by which it tells apart the jobs that
            are submitted at one time; empty if it has none.
        is_named: whether the file gives the name of the pod.
        notes: the warnings that apply if the submission is replayed.
        rows: the number of rows that it stands for, such as the events of one task.
    """

    file: int = 0
    line: int = 0
    identity: tuple[str, ...] = ()
    is_named: bool = True
    notes: tuple[Notice, ...] = ()
    rows: int = 1


class Submission(NamedTuple):
    """One pod, or several that differ only in their names and their shares of some totals.

    Attributes:
        arrival: the template of the pods. It names a gang or a job only if other submissions may
            belong to it. With a ``gang_size`` but no such name, the pods are a gang of their own.
        replicas: the number of pods; 0 if that depends on the size of the nodes.
        requests, totals: the amounts of the template, and the resources that the pods divide.
        left_out: the number of its last pods that are beyond the window.
        first_number: the number at the end of the first name, if there are several pods.
    """

    arrival: PodArrival
    origin: Origin = Origin()
    replicas: int = 1
    requests: Amounts = ()
    totals: tuple[str, ...] = ()
    left_out: int = 0
    first_number: int = 0

    @property
    def at_ns(self) -> int:
        """The time at which the pods arrive."""
        return self.arrival.at_ns

    @property
    def rows(self) -> int:
        """The number of rows of files that it stands for."""
        return self.origin.rows

    def noted(self, note: Notice) -> "Submission":
        """Return the submission with one more warning."""
        return self._replace(origin=self.origin._replace(notes=(*self.origin.notes, note)))

    def pods(self) -> Iterator[Object]:
        """Yield the pods within the window, the largest one first."""
        pod = self.arrival.pod
        if self.replicas == 1:
            yield pod
            return
        metadata = pod["metadata"]
        for index in range(self.replicas - self.left_out):
            if self.totals:
                pod = with_requests(pod, share(self.requests, self.totals, self.replicas, index))
            name = f"{metadata['name']}-{self.first_number + index}"
            yield {**pod, "metadata": {**metadata, "name": name}}


#: What a file or a generator yields.
Entry = Submission | NodeChange


def with_requests(pod: Object, requests: Amounts) -> Object:
    """Return a pod of a table with other requests."""
    return {**pod, "spec": {**pod["spec"], "containers": pod_spec(requests)["containers"]}}


def share(requests: Amounts, totals: Collection[str], count: int, index: int) -> Amounts:
    """Return the requests of one of several pods, which divide those named in ``totals``.

    Whole cores stay whole if there is one for each pod. The first pods get the remainder.

    Example:
        >>> [share((("cpu", 3000), ("memory", 8)), ["cpu"], 2, index) for index in (0, 1)]
        [(('cpu', 2000), ('memory', 8)), (('cpu', 1000), ('memory', 8))]
    """
    return tuple(
        (name, _part(name, amount, count, index) if name in totals else amount)
        for name, amount in requests
    )


def _part(name: str, total: int, count: int, index: int) -> int:
    step = CORE if name == "cpu" and not total % CORE and total >= count * CORE else 1
    quotient, remainder = divmod(total // step, count)
    return step * (quotient + (index < remainder))
