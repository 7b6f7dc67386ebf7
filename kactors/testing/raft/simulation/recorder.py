"""Records the events of a run, for transcripts and diagrams."""

from collections import deque
from typing import Any

import attrs


@attrs.frozen
class RecordedStep:
    """An event of a run.

    Attributes:
        kind: ``send``, ``receive``, ``start``, ``stop``, ``view``, ``fault`` or ``violation``;
            ``rewritten`` if a member removed or replaced entries of its log.
        member: the member where it happened; 0 is none in particular.
        peer: the other end of a message.
        number: equal for a message's sending and its arrivals; 0 otherwise.
        detail: a message, a view, or text.
    """

    at_ns: int
    kind: str
    member: int
    peer: int = 0
    number: int = 0
    detail: Any = ""


class Recorder:
    """Stores the latest events of a run.

    Attributes:
        happenings: oldest first.
        dropped: the number of discarded events.
        views: the latest state of each running member.
        traceback: that of the exception which has ended the run; empty if none has.
        unsaved: the members that had begun a term, and saved nothing, when the run failed.
    """

    def __init__(self, limit: int = 20_000) -> None:
        self.happenings: deque[RecordedStep] = deque(maxlen=limit)
        self.dropped = 0
        self.traceback = ""
        self.unsaved: list[int] = []
        self._sent = 0
        self.views: dict[int, Any] = {}
        #: Messages by identity: alive as long as this recorder is, so identities are unique.
        self._alive: dict[tuple[int, int, int], tuple[Any, int]] = {}

    def remarks(self, *, is_stuck: bool) -> list[str]:
        """Return further paragraphs about a failure; members without I/O have none."""
        del is_stuck
        return []

    def _append_happening(self, happening: RecordedStep) -> None:
        if len(self.happenings) == self.happenings.maxlen:
            self.dropped += 1
        self.happenings.append(happening)

    def sent(self, at_ns: int, source: int, target: int, term: int, message: Any) -> None:
        """Record that a message is sent."""
        del term
        self._sent += 1
        self._alive[id(message), source, target] = (message, self._sent)
        self._append_happening(RecordedStep(at_ns, "send", source, target, self._sent, message))

    def received(self, at_ns: int, source: int, target: int, message: Any) -> None:
        """Record that a message arrives."""
        _, number = self._alive.get((id(message), source, target), (message, 0))
        self._append_happening(RecordedStep(at_ns, "receive", target, source, number, message))

    def event(self, at_ns: int, member: int, kind: str, text: Any) -> None:
        """Record another event."""
        if kind == "stop":
            self.views.pop(member, None)
        self._append_happening(RecordedStep(at_ns, kind, member, detail=text))

    def viewed(self, at_ns: int, member: int, view: Any, rewritten: range = range(0)) -> None:
        """Record the state of a member, if it has changed.

        The last change of its log has removed or replaced the entries in ``rewritten``.
        """
        before = self.views.get(member)
        if before == view:
            return
        self.views[member] = view
        has_new_log = before is not None and (
            view.last_index != before.last_index or view.last_term != before.last_term
        )
        if rewritten and has_new_log:
            self._append_happening(RecordedStep(at_ns, "rewritten", member, detail=rewritten))
        self._append_happening(RecordedStep(at_ns, "view", member, detail=view))
