"""Reads recordings of ``kubectl get pods --watch -o json``, and of the same for nodes.

A recording has the states of objects, but not the times of the events. So times come from the
objects: a pod arrives at its creation, and runs as long as it did between its binding and its end.
"""

import json
import re
from collections.abc import Iterator
from itertools import islice
from typing import Any, Final

import attrs

from kactors.api.meta import owner_of_controller
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.api.times import parse_time
from kactors.bench.notices import assumption
from kactors.bench.traces.events import SECOND, START, NodeChange, Notes, PodArrival, TraceError
from kactors.bench.traces.readers.objects import (
    MALFORMED,
    belongs_to_node,
    cause_of,
    replayed_node,
    replayed_pod,
)
from kactors.bench.traces.readers.refusals import KNOWN_FORMATS
from kactors.bench.traces.submissions import Entry, Origin, Submission
from kactors.errors import KactorsError
from kactors.system.decoding import BLOCK_BYTES

_CHUNK: Final = 1 << 20
_SPACE: Final = re.compile(r"[\s\ufeff]*")
#: The rest of a text after an error, if the text is only cut off: no further line follows.
_LAST_LINE: Final = re.compile(r"[^\n]*\s*")
#: Pods that have ended are remembered this long, in pods, to recognize their last states.
_ENDED_MAX: Final = 100_000


def json_values(blocks: Iterator[str], file: str, notes: Notes) -> Iterator[tuple[int, Any]]:
    """Yield the JSON values that follow each other in a text, each with its line.

    Raises:
        TraceError: the text is not JSON.
    """
    decoder, text, position, line, ended = json.JSONDecoder(), "", 0, 1, False
    while True:
        start = _SPACE.match(text, position).end()  # type: ignore[union-attr] # it always matches
        line += text.count("\n", position, start)
        position = start
        if ended and position == len(text):
            return
        try:
            value, end = decoder.raw_decode(text, position)
        except RecursionError:
            raise TraceError(f"{file}:{line}: this value is nested too deeply") from None
        except ValueError as problem:
            at = getattr(problem, "pos", position)
            # A line that is complete was not cut off by Ctrl-C.
            is_whole_line = text.endswith("\n") and text[at:].strip()
            if is_whole_line or not _LAST_LINE.fullmatch(text, at):
                where = line + text.count("\n", position, at)
                raise TraceError(
                    f"{file}:{where}: this is not JSON: {getattr(problem, 'msg', problem)}: remove "
                    "what does not belong to it"
                ) from None
            if ended:
                notes.rows.read += 1
                notes.skip(
                    "cut-off",
                    "the last object is cut off, and was ignored; check that the recording is "
                    "complete",
                    line,
                )
                return
            # The value is parsed again from its start, so the text doubles to keep that linear.
            wanted = max(_CHUNK, len(text) - position)
            more = "".join(islice(blocks, 1 + wanted // BLOCK_BYTES))
            text, position, ended = text[position:] + more, 0, not more
            continue
        yield line, value
        line += text.count("\n", position, end)
        position = end


def is_recorded(value: Any) -> bool:
    """Return whether a JSON value is a Kubernetes object, a watch event, or a list of them."""
    if isinstance(value, list):
        return not value or (isinstance(value[0], dict) and is_recorded(value[0]))
    keys = value.keys() if isinstance(value, dict) else set()
    return bool(keys & {"kind", "apiVersion"} or keys >= {"type", "object"} or "items" in keys)


@attrs.define
class _Pod:
    """A pod of the recording that has not ended yet."""

    arrival: PodArrival
    origin: Origin
    scheduled_ns: int | None = None

    def submission(self, end_ns: int | None) -> Submission:
        if end_ns is None:
            note = assumption(
                "no-end",
                "a pod has not ended in the recording, and runs until the end; record for longer "
                "to include its end",
            )
            return Submission(self.arrival, self.origin).noted(note)
        if self.scheduled_ns is None:
            arrival = self.arrival._replace(lifetime_ns=max(end_ns - self.arrival.at_ns, 0))
        else:
            arrival = self.arrival._replace(duration_ns=max(end_ns - self.scheduled_ns, 0))
        return Submission(arrival, self.origin)


def _job_of(pod: Object) -> str:
    owner = owner_of_controller(pod) or {}
    key = f"{pod['metadata'].get('namespace')}/{owner.get('name')}/{owner.get('uid')}"
    return key if owner.get("kind") == "Job" else ""


class Recording:
    """Converts the states of objects in one file to events."""

    def __init__(self, file: str, notes: Notes) -> None:
        self._file = file
        self._notes = notes
        notes.format = "a recording of kubectl"
        self._pods: dict[str, _Pod] = {}
        self._ended: dict[str, None] = {}
        self._nodes: dict[str, Object] = {}
        self._latest_ns = 0

    def events(self, values: Iterator[tuple[int, Any]]) -> Iterator[Entry]:
        """Yield the events, each pod's when it has ended.

        Raises:
            TraceError: a value is no valid object or watch event.
        """
        for line, value in values:
            try:
                yield from self._of_value(value, line)
            except (KactorsError, *MALFORMED) as problem:
                raise TraceError(
                    f"{self._file}:{line}: this is not a valid Kubernetes object or watch event: "
                    f"{cause_of(problem)}. {KNOWN_FORMATS}"
                ) from problem
        for pod in self._pods.values():
            yield pod.submission(None)

    def _of_value(self, value: Any, line: int, kind: str = "") -> Iterator[Entry]:
        if isinstance(value, list) or "items" in value:
            listed = "" if isinstance(value, list) else value.get("kind", "").removesuffix("List")
            for item in value if isinstance(value, list) else value["items"] or ():
                yield from self._of_value(item, line, listed)
            return
        self._notes.rows.read += 1
        deleted = value.get("type") == "DELETED"
        obj = value["object"] if "object" in value and "type" in value else value
        kind = obj.get("kind") or kind or obj["kind"]
        if value.get("type") == "BOOKMARK":
            self._notes.rows.left_out["no-change"] += 1
        elif kind == "Pod":
            yield from self._of_pod(obj, line, deleted=deleted)
        elif kind == "Node":
            yield from self._of_node(obj, deleted=deleted)
        else:
            self._notes.skip(
                f"kind-{kind}",
                f"an object of the kind {kind} was ignored; you can leave it out of the recording",
                line,
            )

    def _time(self, text: str | None) -> int | None:
        """Parse a time; the latest one stands for the present of the recording."""
        if not text:
            return None
        time_ns = parse_time(text)
        if not 0 < time_ns < -START:
            return None  # containers that were never started have the year 1970, or 1
        self._latest_ns = max(self._latest_ns, time_ns)
        return time_ns

    def _of_pod(self, obj: Object, line: int, *, deleted: bool) -> Iterator[Submission]:
        metadata, status = obj["metadata"], obj.get("status") or {}
        created = metadata.get("creationTimestamp")
        key = metadata.get("uid") or f"{metadata.get('namespace')}/{metadata['name']}/{created}"
        if key in self._ended:
            self._notes.rows.left_out["no-change"] += 1
            return
        if belongs_to_node(obj):
            self._notes.skip(
                "pod-of-node",
                "a static pod or a DaemonSet's was ignored, as it is tied to its node; this "
                "needs no action",
                line,
            )
            self._remember(key)
            return
        if key not in self._pods:
            created_ns = self._time(created)
            if created_ns is None:
                raise ValueError("the pod has no creationTimestamp")
            arrival = PodArrival(created_ns, replayed_pod(obj, self._notes, line), job=_job_of(obj))
            origin = Origin(self._notes.index, line, ("kubectl", str(key)), rows=0)
            self._pods[key] = _Pod(arrival, origin)
        pod = self._pods[key]
        pod.origin = pod.origin._replace(rows=pod.origin.rows + 1)
        changes = {
            condition.get("type"): self._time(condition.get("lastTransitionTime"))
            for condition in status.get("conditions") or ()
        }
        if pod.scheduled_ns is None and obj["spec"].get("nodeName"):
            started_ns = self._time(status.get("startTime"))
            bound_ns = changes.get("PodScheduled") or started_ns
            pod.scheduled_ns = bound_ns or pod.arrival.at_ns
            if bound_ns:
                wait_ns = max(bound_ns - pod.arrival.at_ns, 0)
                pod.arrival = pod.arrival._replace(recorded_wait_ns=wait_ns)
        end_ns = self._end(obj, deleted=deleted)
        if end_ns is not None:
            self._remember(key)
            yield self._pods.pop(key).submission(end_ns)

    def _end(self, obj: Object, *, deleted: bool) -> int | None:
        """Return when a pod has ended, or when its deletion was requested; None if it lives."""
        metadata, status = obj["metadata"], obj.get("status") or {}
        if is_terminal(obj):
            ends = (
                self._time(field(container, "state", "terminated", "finishedAt"))
                for container in status.get("containerStatuses") or ()
            )
            return max(filter(None, ends), default=self._latest_ns)
        if metadata.get("deletionTimestamp"):
            # Without --output-watch-events nothing else shows a deletion.
            grace_ns = int(metadata.get("deletionGracePeriodSeconds") or 0) * SECOND
            end_ns = min(parse_time(metadata["deletionTimestamp"]) - grace_ns, -START)
            self._latest_ns = max(self._latest_ns, end_ns)
            return end_ns
        return self._latest_ns if deleted else None

    def _remember(self, key: str) -> None:
        self._ended[key] = None
        if len(self._ended) > 2 * _ENDED_MAX:
            self._ended = dict.fromkeys([*self._ended][_ENDED_MAX:])

    def _of_node(self, obj: Object, *, deleted: bool) -> Iterator[NodeChange]:
        node = replayed_node(obj)
        name = node["metadata"]["name"]
        created_ns = self._time(obj["metadata"].get("creationTimestamp"))
        for condition in field(obj, "status", "conditions", default=()):
            self._time(condition.get("lastHeartbeatTime"))
        known = self._nodes.pop(name, None)
        if not deleted:
            self._nodes[name] = node
        if known == self._nodes.get(name):
            self._notes.rows.left_out["no-change"] += 1
        elif deleted:
            yield NodeChange(self._latest_ns, name, "remove", rows=1)
        else:
            at_ns = self._latest_ns if known else created_ns or START
            yield NodeChange(at_ns, name, "put", node, rows=1)
