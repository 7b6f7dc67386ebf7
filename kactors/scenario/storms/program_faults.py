"""Random faults for programs that use the API, such as operators.

Most of them are triggered by a write of the program, or by an event that it receives, and not by a
random time. If an operator crashes or a response is lost before the operator has recorded its
progress, it may repeat steps afterwards. The writes are chosen from a run without faults if there
is one.
"""

from collections.abc import Callable, Sequence
from typing import Final

import attrs

from kactors.cluster.addresses import APISERVER, ETCD
from kactors.cluster.http_front import HTTP_FRONT
from kactors.cluster.topology import Topology
from kactors.faults.fault import Fault
from kactors.faults.host import Bounce, KillActor, Pause
from kactors.faults.message import Hold
from kactors.faults.network import Isolate
from kactors.faults.plan import FaultPlan
from kactors.faults.when import At, Delivered, For, Messages, Start, When
from kactors.runtime.random import Random, stream
from kactors.scenario.storms.aimed_faults import late_caches
from kactors.scenario.storms.program_steps import ANSWER, GONE, ProgramStep

_MOST: Final = 5
#: The number of a part's writes that can trigger a fault; mostly the first does.
_WRITES: Final = 6
#: Delays after an apiserver's response: before the writer has it, and during its next steps.
_DELAYS_S: Final = (0.0, 0.0, 0.0, 0.001, 0.02, 0.3)
_HANDLED_S: Final = 0.002
#: Delays after an event: libraries such as kopf wait 0.1 s for further ones.
_HANDLING_S: Final = (0.001, 0.005, 0.02, 0.05, 0.102, 0.11, 0.3)
_RESTART_S: Final = 0.5
_CREATED: Final = 201


@attrs.frozen
class Writer:
    """A program or controller as the target of faults.

    Attributes:
        host: the host of the program.
        over_http: whether its requests reach the apiservers through their HTTP fronts.
        verbs: the verbs of its known writes.
    """

    host: str
    over_http: bool
    verbs: tuple[str, ...] = ("create", "patch", "update", "delete")

    @property
    def readers(self) -> str:
        """The pattern for the addresses that its lists and watches come from."""
        return f"*/{HTTP_FRONT}*" if self.over_http else f"{self.host}/*"

    @property
    def writers(self) -> str:
        """The pattern for the addresses that its writes come from."""
        return self.readers

    def restarted(self, start: Start) -> Fault:
        """Return the fault that restarts the target."""
        return self.away(start, _RESTART_S)

    def away(self, start: Start, seconds: float) -> Fault:
        """Return the fault that pauses or disconnects the target for a while."""
        return Bounce(self.host, start=start, end=For(seconds))

    def created(self) -> Delivered:
        """Return the trigger for the response to a created object."""
        fields = {"code": _CREATED}
        return Delivered("api.response", f"*/{APISERVER}*", self.readers, fields, before=True)

    def changes(self, verb: str) -> Delivered:
        """Return the trigger for a request that changes an object."""
        return Delivered("api.request", self.writers, f"*/{APISERVER}*", {"verb": verb})


def program_faults(
    seed: int,
    part: int,
    writers: Sequence[Writer],
    topology: Topology,
    chaos_s: float,
    steps: Sequence[ProgramStep] = (),
) -> FaultPlan:
    """Return random faults for programs, and for the apiservers that they use.

    Args:
        part: the number of the part of the run, from 0; each has different faults.
        writers: the programs; without any there are no faults.
        chaos_s: the time at which all faults must have ended.
        steps: the actions of the programs in this part of a run without faults.
    """
    if not writers:
        return FaultPlan()
    chance = stream(seed, "program faults", part)
    verbs = tuple(dict.fromkeys(step.verb for step in steps if step.verb not in (ANSWER, GONE)))
    writers = [attrs.evolve(writer, verbs=verbs or writer.verbs) for writer in writers]
    count = 1 + chance.below(_MOST)
    faults: list[Fault] = []
    for _ in range(count):
        writer = writers[chance.below(len(writers))]
        kind = _KINDS[chance.below(len(_KINDS))]
        faults += (
            fault for fault in kind(chance, writer, topology, chaos_s) if fault not in faults
        )
    return FaultPlan(tuple(faults))


Faults = tuple[Fault, ...]

_Kind = Callable[[Random, Writer, Topology, float], Faults]


def _draw_seconds(chance: Random, most: float) -> float:
    return round(most * (0.05 + 0.95 * chance.random()), 2)


def _draw_time(chance: Random, chaos_s: float) -> At:
    """Return a random time, mostly an early one, when programs are most active."""
    return At(round(chaos_s * 0.8 * chance.random() ** 2, 3))


def _draw_write_trigger(chance: Random, writer: Writer) -> When:
    """Return a random write of the program as a trigger, with a short delay."""
    delay = _DELAYS_S[chance.below(len(_DELAYS_S))]
    occurrence = 1 + int(_WRITES * chance.random() ** 3)
    if "create" in writer.verbs and chance.below(2):
        return When(writer.created(), occurrence, delay)
    return When(writer.changes(_draw_verb(chance, writer)), occurrence, delay or _HANDLED_S)


def _draw_verb(chance: Random, writer: Writer) -> str:
    return writer.verbs[chance.below(len(writer.verbs))]


def _crash_after_write(chance: Random, writer: Writer, _: Topology, __: float) -> Faults:
    return (writer.away(_draw_write_trigger(chance, writer), _draw_seconds(chance, 3.0)),)


def _at_any_time(kind: type[Bounce | Isolate], most_s: float) -> _Kind:
    def draw(chance: Random, writer: Writer, _: Topology, chaos_s: float) -> Faults:
        end = For(_draw_seconds(chance, most_s))
        return (kind(writer.host, start=_draw_time(chance, chaos_s), end=end),)

    return draw


def _lost_answer(chance: Random, writer: Writer, topology: Topology, _: float) -> Faults:
    """Return a fault after a write that loses the response: a failure or a disconnection."""
    if not writer.over_http:
        start = _draw_write_trigger(chance, writer)
        return (Isolate(writer.host, start=start, end=For(_draw_seconds(chance, 5.0))),)
    master = topology.master_names[chance.below(topology.masters)]
    return (KillActor(f"{master}/{HTTP_FRONT}", start=_draw_write_trigger(chance, writer)),)


def _draw_pause(chance: Random, writer: Writer, _: Topology, chaos_s: float) -> Faults:
    start = _draw_write_trigger(chance, writer) if chance.below(2) else _draw_time(chance, chaos_s)
    return (Pause(writer.host, start=start, end=For(_draw_seconds(chance, 5.0))),)


def _late_cache(chance: Random, _: Writer, topology: Topology, chaos_s: float) -> Faults:
    """Return a fault that delays the cache of one apiserver."""
    master = topology.master_names[chance.below(topology.masters)]
    events = Messages("etcd.watch_response", f"*/{ETCD}", f"{master}/{APISERVER}")
    return (Hold(events, start=_draw_time(chance, chaos_s), end=For(_draw_seconds(chance, 5.0))),)


def _stale_restart(chance: Random, writer: Writer, _: Topology, __: float) -> Faults:
    """Return a restart of a program after a creation, with caches that lack the new object.

    Source: Sieve (OSDI 2022), "stale state".
    """
    occurrence = 1 + int(_WRITES * chance.random() ** 3)
    delay = _DELAYS_S[chance.below(len(_DELAYS_S))]
    asked = When(writer.changes("create"), occurrence)
    answered = When(writer.created(), occurrence, delay)
    return (
        late_caches(asked, _draw_seconds(chance, 8.0) + 1.0),
        Bounce(writer.host, start=answered, end=For(_draw_seconds(chance, 1.0))),
    )


def _draw_apiserver_kill(chance: Random, _: Writer, topology: Topology, chaos_s: float) -> Faults:
    master = topology.master_names[chance.below(topology.masters)]
    return (KillActor(f"{master}/{APISERVER}", start=_draw_time(chance, chaos_s)),)


def _late_watch(chance: Random, writer: Writer, _: Topology, __: float) -> Faults:
    """Return a fault that delays the watches of programs after one of their writes."""
    events = Messages("api.watch-batch", f"*/{APISERVER}*", writer.readers)
    start = When(writer.changes(_draw_verb(chance, writer)), 1 + int(3 * chance.random() ** 2))
    return (Hold(events, start=start, end=For(1.0 + _draw_seconds(chance, 7.0))),)


def _late_write(chance: Random, writer: Writer, _: Topology, chaos_s: float) -> Faults:
    """Return a fault that delays a program's write by seconds, even past its restart."""
    fields = {"verb": _draw_verb(chance, writer)}
    late = Messages("api.request", writer.writers, f"*/{APISERVER}*", fields)
    return (
        Hold(late, start=_draw_time(chance, chaos_s), end=For(1.0 + _draw_seconds(chance, 7.0))),
    )


def _after_event(chance: Random, writer: Writer, _: Topology, __: float) -> Faults:
    """Return a fault that strikes a program while it processes an event."""
    delivery = Delivered("api.watch-batch", f"*/{APISERVER}*", writer.readers)
    delay = _HANDLING_S[chance.below(len(_HANDLING_S))]
    start = When(delivery, 1 + int(_WRITES * chance.random() ** 2), delay)
    kind = (Bounce, Isolate, Pause)[chance.below(3)]
    return (kind(writer.host, start=start, end=For(0.5 + _draw_seconds(chance, 4.5))),)


_KINDS: Final[tuple[_Kind, ...]] = (
    _late_watch,
    _late_watch,
    _late_write,
    _late_write,
    _after_event,
    _after_event,
    _crash_after_write,
    _crash_after_write,
    _crash_after_write,
    _lost_answer,
    _lost_answer,
    _late_cache,
    _stale_restart,
    _stale_restart,
    _at_any_time(Isolate, 8.0),
    _at_any_time(Bounce, 3.0),
    _draw_pause,
    _draw_apiserver_kill,
)
