"""Records the actions of programs in a run without faults, as targets for faults."""

from collections.abc import Callable, Collection
from typing import Any, Final

import attrs

from kactors import wire
from kactors.actors import World
from kactors.api.requests import ApiRequest
from kactors.cluster.addresses import APISERVER
from kactors.cluster.http_front import HTTP_FRONT
from kactors.faults.watcher import tag_of
from kactors.runtime.clock import NANOSECONDS
from kactors.scenario.runner.ground_truth import Change
from kactors.transport.envelope import Envelope
from kactors.transport.hooks import Verdict

#: Pseudo-verbs: another service has answered a program; an object was deleted.
ANSWER: Final = "answer"
GONE: Final = "gone"

_WRITES: Final = ("create", "update", "patch", "delete")
_UNIMPORTANT: Final = ("events", "leases", "nodes", "endpoints", "endpointslices")
_FIRST_CLIENT_PORT: Final = 32_768
_MOST: Final = 1000


@attrs.frozen
class ProgramStep:
    """An action of a program, or an event that it should notice.

    Attributes:
        at_s: seconds since the part of the test began.
        host: the host of the program; empty if unknown.
        verb: the verb of a request to the API, or `ANSWER`, or `GONE`.
        resource: plural name of the kind; the host of another service.
        occurrence: the number of equal steps so far in this part, including this one.
    """

    at_s: float
    host: str
    verb: str
    resource: str
    occurrence: int


class ProgramSteps:
    """Records the actions of all programs in a world.

    Args:
        masters: the hosts of apiservers.
        programs: returns the hosts of programs and controllers.

    Attributes:
        parts: the steps of each part of the test, in order of time.
        on_answer: called with a program's host and that of the service that has answered it.
    """

    def __init__(
        self, world: World, masters: Collection[str], programs: Callable[[], Collection[str]]
    ) -> None:
        self.parts: list[list[ProgramStep]] = []
        self._world = world
        self._masters = masters
        self._programs = programs
        self.on_answer: Callable[[str, str], None] = lambda _asker, _asked: None
        self._caller = ""
        self._counts: dict[tuple[str, str], int] = {}
        self._began_ns = 0
        world.network.on_deliver.append(self._on_delivered)
        tcp: Any = world.network.tcp
        note = tcp.note

        def noted(source: Any, target: Any, segment: Any) -> None:
            """Record a segment, and report it if it has data."""
            note(source, target, segment)
            if segment.data:
                self._on_sent(source, target)

        tcp.note = noted

    def begin_part(self) -> None:
        """Begin the next part of the test."""
        self.parts.append([])
        self._counts.clear()
        self._began_ns = self._world.simulation.kernel.now_ns

    def changed(self, change: Change) -> None:
        """Record deleted objects."""
        if change.after is None and change.resource not in _UNIMPORTANT:
            self._add_step("", GONE, change.resource)

    def _on_sent(self, source: Any, target: Any) -> None:
        asker, asked = target.stack.name, source.stack.name
        if asker in self._masters:
            self._caller = asked
        elif asked not in self._masters and target.port >= _FIRST_CLIENT_PORT > source.port:
            self._add_step(asker, ANSWER, asked)
            self.on_answer(asker, asked)

    def _on_delivered(self, envelope: Envelope) -> Verdict:
        if envelope.target.name == APISERVER and tag_of(envelope.payload) == "api.request":
            host, name = envelope.source
            caller = self._caller if name.startswith(HTTP_FRONT) else host
            if caller in self._programs():
                request = wire.decode(envelope.payload)
                assert isinstance(request, ApiRequest), request
                if request.verb in _WRITES and request.resource not in _UNIMPORTANT:
                    self._add_step(caller, request.verb, request.resource)
        return Verdict.PASS

    def _add_step(self, host: str, verb: str, resource: str) -> None:
        if not self.parts or len(self.parts[-1]) >= _MOST:
            return
        number = self._counts[verb, resource] = self._counts.get((verb, resource), 0) + 1
        now_ns = self._world.simulation.kernel.now_ns
        at_s = (now_ns - self._began_ns) / NANOSECONDS
        self.parts[-1].append(ProgramStep(round(at_s, 6), host, verb, resource, number))
