"""The timeline of a test's run as text: requests, their results, and faults."""

from collections.abc import Sequence
from typing import Any, Final

from kactors.api.meta import is_being_deleted
from kactors.api.objects import Object
from kactors.faults.injector import Injector
from kactors.runtime.clock import NANOSECONDS
from kactors.scenario.runner.ground_truth import SIGNS_OF_LIFE, Change
from kactors.scenario.runner.run_environment import RunEnvironment

#: Kinds that say nothing about a program.
_LEFT_OUT: Final = (*SIGNS_OF_LIFE, "endpoints", "endpointslices", "controllerrevisions")
_LINES_MAX: Final = 40


class TextTimeline:
    """Records events from now on, with times relative to now."""

    def __init__(self, environment: RunEnvironment) -> None:
        self._kernel = environment.world.simulation.kernel
        self._began_ns = self._kernel.now_ns
        self._entries: list[tuple[int, str]] = []
        self._writes: list[tuple[int, str]] = []
        self._exits: dict[int, int] = {}
        environment.truth.on_change.append(self._on_change)

    def add(self, text: str) -> None:
        """Record something that happens now."""
        self._entries.append((self._kernel.now_ns, text))

    def called(self, program: str, service: str) -> None:
        """Record that a service outside of the cluster has answered a program."""
        text = f"{service} answers {program}"
        if not self._entries or not self._entries[-1][1].startswith(text):
            self.add(text)

    def host_changed(self, host: str, event: str) -> None:
        """Record what happens to a program's host."""
        self.add(f"{host}: {event}")

    def follow(self, program: Any) -> None:
        """Record each exit of a program that no fault has caused."""
        known = self._exits.get(id(program), 0)
        for ending in program.exits[known:]:
            self.add(f"{program.name} ended with status {ending.status}")
        self._exits[id(program)] = len(program.exits)

    def _on_change(self, change: Change) -> None:
        if change.resource in _LEFT_OUT:
            return
        if change.before is None:
            verb = "created"
        elif change.after is None:
            verb = "gone"
        elif is_being_deleted(change.after) and not is_being_deleted(change.before):
            verb = "being deleted"
        elif _content(change.before) != _content(change.after):
            verb = "changed"
        else:
            return
        prefix = f"{change.namespace}/" if change.namespace else ""
        text = f"{change.resource} {prefix}{change.name} {verb}"
        self._entries.append((change.at_ns, text))
        self._writes.append((change.at_ns, text))

    def first_fault(self, injectors: Sequence[Injector]) -> str:
        """Return a sentence on the first fault and the writes around it; empty without faults."""
        spans = [span for injector in injectors for span in injector.spans()]
        if not spans:
            return ""
        first = min(spans, key=lambda span: span.began_ns)
        before = [text for at_ns, text in self._writes if at_ns <= first.began_ns]
        after = [text for at_ns, text in self._writes if at_ns > first.began_ns]
        around = [
            *(f"after {text!r}" for text in before[-1:]),
            *(f"before {text!r}" for text in after[:1]),
        ]
        fault = " ".join((first.fault.kind, *first.fault.hosts()))
        others = f", and {len(spans) - 1} more followed" if spans[1:] else ""
        return f"The fault {fault} began {' and '.join(around) or 'before any write'}{others}."

    def text(self, injectors: Sequence[Injector]) -> str:
        """Return the timeline as lines, ordered by time."""
        entries = list(self._entries)
        for span in (span for injector in injectors for span in injector.spans()):
            hosts = ", ".join(span.fault.hosts())
            entries.append((span.began_ns, f"FAULT {span.fault.kind} {hosts}".rstrip()))
            if span.ended_ns is not None and span.ended_ns != span.began_ns:
                entries.append((span.ended_ns, f"end of {span.fault.kind}"))
        entries.sort(key=lambda entry: entry[0])
        lines = [f"{(at - self._began_ns) / NANOSECONDS:9.3f} s  {text}" for at, text in entries]
        if len(lines) > _LINES_MAX:
            half = _LINES_MAX // 2
            left_out = f"             ... {len(lines) - 2 * half} more ..."
            lines = [*lines[:half], left_out, *lines[-half:]]
        return "\n".join(lines)


def _content(obj: Object) -> dict[str, Any]:
    """Return what users write in an object: a Secret's data, mostly the spec."""
    return {key: value for key, value in obj.items() if key not in ("metadata", "status")}
