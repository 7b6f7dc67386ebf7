"""The faults that a test itself injects: how long to wait for them, whether they had an effect.

If a fault that a test injects has no effect, a passing test proves nothing. So the test fails then:
see `InjectedFaults.check`.
"""

from collections.abc import Iterable, Sequence

from kactors.actors import World
from kactors.faults.errors import UnknownHostError
from kactors.faults.fault import Fault
from kactors.faults.injector import Injector, WithoutEffect
from kactors.faults.message import Drop, Hold
from kactors.faults.plan import FaultPlan
from kactors.faults.reasons import why_no_effect, why_not_started, worth_a_warning
from kactors.faults.when import At, When
from kactors.operators.scripted.near_misses import NearMisses
from kactors.runtime.clock import NANOSECONDS


class FaultWithoutEffect(AssertionError):
    """A fault that the test has injected never had an effect, so the test proves nothing."""


class InjectedFaults:
    """Tracks the faults that a test has injected.

    Args:
        chaos_s: seconds after which faults without an end of their own end.
        followed: whether to record events before the first fault is injected, too.
    """

    def __init__(self, world: World, chaos_s: float, *, followed: bool = False) -> None:
        self._world = world
        self._chaos_ns = round(chaos_s * NANOSECONDS)
        self._places: dict[Injector, str] = {}
        self._misses = NearMisses(world)
        if followed:
            self._misses.follow()

    def add(self, injector: Injector, place: str) -> None:
        """Track the faults of an injector that has just been started at a file and line."""
        self._places[injector] = place
        for fault in injector.plan:
            if isinstance(fault.start, When):
                self._misses.look_for(fault.start.trigger)
            if isinstance(fault, Drop | Hold):
                self._misses.look_for(fault.messages)

    def waits_for(self, settling_since_ns: int) -> str:
        """Describe a fault that has not begun or not ended yet; empty if there is none.

        Faults that wait for a trigger stay armed, but are not waited for. Faults without an end are
        ended here when their time is over.

        Args:
            settling_since_ns: the time at which the test began to wait for the cluster.
        """
        now_ns = self._world.simulation.kernel.now_ns
        for injector in self._places:
            next_ns = injector.next_ns
            if next_ns is not None:
                seconds = (next_ns - now_ns) / NANOSECONDS
                return f"a fault of the test begins or ends in {seconds:g} s"
        for injector in self._places:
            began_ns = injector.unhealed_since_ns
            if began_ns is not None:
                heals_ns = max(began_ns, settling_since_ns) + self._chaos_ns
                if heals_ns > now_ns:
                    return f"a fault is healed in {(heals_ns - now_ns) / NANOSECONDS:g} s"
                injector.heal_begun()
        return ""

    def check(self, unarmed: Iterable[tuple[Fault, str]]) -> None:
        """Raise `FaultWithoutEffect` if a fault had no effect.

        Args:
            unarmed: faults that name a host which did not exist in time, with their places.

        Raises:
            FaultWithoutEffect: a fault had no effect; the message says what it waited for.
        """
        ineffective = [
            (fault, line, _missing_host_text(fault, tuple(self._world.hosts)))
            for fault, line in unarmed
        ]
        faults = [fault for injector in self._places for fault in injector.plan]
        ineffective += [
            (missed.fault, place, self._reason(missed))
            for injector, place in self._places.items()
            for missed in worth_a_warning(injector.without_effect(), faults)
        ]
        if ineffective:
            subject = "A fault" if len(ineffective) == 1 else f"{len(ineffective)} faults"
            texts = [
                f"{fault!r}\n    injected at {line or 'an unknown line'}\n    {reason}"
                for fault, line, reason in ineffective
            ]
            headline = f"{subject} of this test never had an effect, so the test proves nothing:"
            raise FaultWithoutEffect("\n".join([headline, *texts]))

    def _reason(self, missed: WithoutEffect) -> str:
        """Return why a fault had no effect, with the event that came closest to its trigger."""
        fault = missed.fault
        if missed.began:
            text = f"It began, but {why_no_effect(fault)}."
            if isinstance(fault, Drop | Hold):
                return f"{text} {self._misses.text(fault.messages)}"
            return text
        if missed.due:
            text = why_not_started(missed, self._world.hosts)
            return f"{text[0].upper()}{text[1:]}."
        if isinstance(fault.start, At):
            return f"The test ended before {fault.start!r}: let more time pass, or begin earlier."
        return self._misses.text(fault.start.trigger, fault.start.occurrence)


def _missing_host_text(fault: Fault, hosts: Sequence[str]) -> str:
    """Return which host of a fault does not exist, and which similar name does."""
    try:
        FaultPlan((fault,)).check(hosts)
    except UnknownHostError as problem:
        return f"It names {str(problem).rpartition(', names ')[2]}"
    return "Its host was started only after its end, or nothing happened afterwards."
