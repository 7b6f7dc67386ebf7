"""Reads SimKube's trace files, and derives the pods that the controllers would create.

A file has the changes of workload objects over time, and for some of them the lifetimes of their
pods. It has no nodes.

Source: github.com/acrlabs/simkube, docs/ref/trace-files.md and sk-core/src/trace (version 2).
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping
from typing import IO, Any, Final

import attrs
import msgpack

from kactors.api.objects import Object, field
from kactors.bench.traces.events import SECOND, Notes, PodArrival, TraceError
from kactors.bench.traces.readers.objects import MALFORMED, cause_of, replayed_pod
from kactors.errors import KactorsError

_VERSION: Final = 2
_KEYS: Final = (b"version", b"config", b"events", b"index", b"pod_lifecycles")
_REPLICAS_MAX: Final = 1_000_000
#: Where the pod template is, unless the trace's configuration tells.
_TEMPLATES: Final = {"Pod": "", "CronJob": "/spec/jobTemplate/spec/template"}

#: The group, version and kind of an object, and its namespace and name.
_Owner = tuple[str, str]


def is_packed_trace(head: bytes) -> bool:
    """Return whether a file begins as a MessagePack map with one of SimKube's keys."""
    return b"\x80" < head[:1] <= b"\x8f" and head[2:].startswith(_KEYS)


def unpacked_parts(stream: IO[bytes]) -> Iterator[tuple[str, Any]]:
    """Yield the keys and values of a file; the events are read while they are iterated."""
    # The keys of the lifecycles are pairs, so arrays must be tuples there.
    unpacker = msgpack.Unpacker(stream, strict_map_key=False, use_list=False, max_buffer_size=0)
    for _ in range(unpacker.read_map_header()):
        key = unpacker.unpack()
        if key == "events":
            count = unpacker.read_array_header()
            yield key, (msgpack.unpackb(msgpack.packb(unpacker.unpack())) for _ in range(count))
        else:
            yield key, unpacker.unpack()


@attrs.define
class _Workload:
    """An object that exists.

    Attributes:
        pod: its pod template, as a pod.
        arrivals: the times at which its current pods were created.
    """

    pod: Object
    arrivals: list[int] = attrs.field(factory=list)


class SimKubeTrace:
    """Converts one file to events."""

    def __init__(self, file: str, notes: Notes) -> None:
        self._file = file
        self._notes = notes
        notes.format = "a SimKube trace"
        self._tracked: Mapping[str, Any] = {}
        self._workloads: dict[_Owner, _Workload] = {}
        # The lifetimes come last in the file, so templates, by time, and derived pods are kept.
        self._with_lifetimes: dict[_Owner, tuple[dict[int, Object], list[PodArrival]]] = {}
        self._lifetimes: Mapping[Any, Any] = {}
        self._serial = 0
        self._place = "the beginning"

    def events(self, parts: Iterable[tuple[str, Any]]) -> Iterator[PodArrival]:
        """Yield the pods, in no particular order.

        Raises:
            TraceError: the file is damaged, or has another version.
        """
        try:
            for key, value in parts:
                if key == "version" and value != _VERSION:
                    raise ValueError(f"it has version {value!r}, not {_VERSION}")
                if key == "config":
                    self._tracked = value.get("trackedObjects") or {}
                elif key == "pod_lifecycles":
                    self._lifetimes = value
                for number, event in enumerate(value if key == "events" else (), 1):
                    self._place = f"event {number}"
                    yield from self._of_event(event)
            self._place = "the pod lifecycles"
            for owner, workload in self._workloads.items():
                yield from self._scale(owner, workload, 0, None)
            yield from self._recorded_pods()
        except (KactorsError, msgpack.UnpackException, *MALFORMED) as problem:
            raise TraceError(
                f"{self._file}: this SimKube trace is damaged or cut off at {self._place}: "
                f"{cause_of(problem)}"
            ) from problem

    def _of_event(self, event: Object) -> Iterator[PodArrival]:
        now_ns = _nanoseconds(event["ts"])
        for obj in event.get("applied_objs") or ():
            yield from self._applied(obj, now_ns)
        for obj in event.get("deleted_objs") or ():
            if workload := self._workloads.pop(_owner(obj), None):
                yield from self._scale(_owner(obj), workload, 0, now_ns)
            else:
                text = (
                    "the deletion of an object that is not replayed was ignored; this needs no "
                    "action"
                )
                self._skip("deletion", text)

    def _skip(self, topic: str, text: str) -> None:
        """Count an ignored object as a row, as each pod that is derived counts as one."""
        self._notes.rows.read += 1
        self._notes.skip(topic, text)

    def _applied(self, obj: Object, now_ns: int) -> Iterator[PodArrival]:
        owner, kind = _owner(obj), obj["kind"]
        tracked = self._tracked.get(owner[0]) or {}
        paths = tracked.get("podSpecTemplatePaths") or [_TEMPLATES.get(kind, "/spec/template")]
        part = field(obj, *filter(None, paths[0].split("/")))
        template = field(part, "template", default=part)  # SimKube's path of a ReplicaSet is /spec
        if kind == "DaemonSet" or len(paths) > 1 or not field(template, "spec", "containers"):
            text = (
                f"the pods of a {kind} cannot be derived, so it was ignored, and the nodes have "
                "more room than in your cluster; to allow for these pods, subtract their "
                "requests from the size of the nodes"
            )
            if kind == "DaemonSet":  # Its pods are tied to their nodes, as in any recording.
                self._skip(f"kind-{kind}", text)
            else:
                self._notes.rows.read += 1
                self._notes.lose(f"kind-{kind}", text)
            return
        metadata = {**obj["metadata"], "labels": field(template, "metadata", "labels")}
        pod = replayed_pod({"metadata": metadata, "spec": template["spec"]}, self._notes)
        if tracked.get("trackLifecycle") or kind == "CronJob":
            self._with_lifetimes.setdefault(owner, ({}, []))[0][now_ns] = pod
        elif kind == "Job":
            text = (
                "a Job without trackLifecycle runs until it is deleted: record the trace with "
                "that setting"
            )
            self._notes.assume("no-lifecycle", text)
        workload = self._workloads.setdefault(owner, _Workload(pod))
        if workload.pod != pod and workload.arrivals:
            text = (
                "a rollout replaces all pods of a workload at once, so expect a sharper peak "
                "than in your cluster; this needs no action"
            )
            self._notes.assume("instant-rollout", text)
            yield from self._scale(owner, workload, 0, now_ns)
        workload.pod, count = pod, _replicas(obj)
        if not 0 <= count <= _REPLICAS_MAX:
            raise ValueError(f"{owner[1]} has {count} replicas")
        yield from self._scale(owner, workload, count, now_ns)

    def _scale(
        self, owner: _Owner, workload: _Workload, count: int, now_ns: int | None
    ) -> Iterator[PodArrival]:
        """Change the number of pods, and yield those that end; None is the end of the trace."""
        if now_ns is not None:
            workload.arrivals += [now_ns] * (count - len(workload.arrivals))
        ended, workload.arrivals = workload.arrivals[count:], workload.arrivals[:count]
        for at_ns in ended:
            lifetime_ns = None if now_ns is None else max(now_ns - at_ns, 0)
            arrival = PodArrival(at_ns, self._named(workload.pod), None, lifetime_ns)
            if owner in self._with_lifetimes:
                self._with_lifetimes[owner][1].append(arrival)
            else:
                yield arrival

    def _recorded_pods(self) -> Iterator[PodArrival]:
        """Yield the pods whose lifetimes are recorded; without any, those that were derived."""
        for owner, (templates, derived) in self._with_lifetimes.items():
            by_hash = self._lifetimes.get(owner) or {}
            lives = [life for lives in by_hash.values() for life in lives if life != "Empty"]
            if not lives:
                text = (
                    "a workload has no recorded pods; only its replicas are replayed, so check "
                    "that the recording is complete"
                )
                self._notes.assume("only-replicas", text)
                yield from derived
            times = sorted(templates)
            for life in lives:
                start, end = life.get("Finished") or (life["Running"], None)
                start_ns = _nanoseconds(start)
                duration_ns = None if end is None else max(_nanoseconds(end) - start_ns, 0)
                pod = templates[times[max(bisect_right(times, start_ns) - 1, 0)]]
                yield PodArrival(start_ns, self._named(pod), duration_ns)

    def _named(self, pod: Object) -> Object:
        self._serial += 1
        name = f"{pod['metadata']['name']}-{self._serial}"
        return {**pod, "metadata": {**pod["metadata"], "name": name}}


def _replicas(obj: Object) -> int:
    """Return the number of pods that the controller of an object creates at once."""
    if obj["kind"] == "CronJob" or field(obj, "spec", "suspend"):
        return 0
    count = field(obj, "spec", "parallelism" if obj["kind"] == "Job" else "replicas", default=1)
    return int(min(count, field(obj, "spec", "completions", default=count)))


def _nanoseconds(seconds: int) -> int:
    if not 0 <= seconds < 2**32:
        raise ValueError(f"{seconds} is not a time")
    return int(seconds * SECOND)


def _owner(obj: Object) -> _Owner:
    metadata = obj["metadata"]
    return (
        f"{obj['apiVersion']}.{obj['kind']}",
        f"{metadata.get('namespace') or 'default'}/{metadata['name']}",
    )
