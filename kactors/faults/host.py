"""Faults of hosts, actors and clocks, each below its effect."""

from typing import ClassVar, Final

import attrs

from kactors.faults.checks import (
    ADDRESS,
    HOST,
    Field,
    check_address,
    check_host,
    is_number,
    refuse,
)
from kactors.faults.errors import UnsupportedFaultError
from kactors.faults.fault import Effect, Fault, FaultTarget, Overlap, Overlaps, kind_of_fault
from kactors.faults.when import Point, When
from kactors.interpreter import classes
from kactors.runtime.clock import NANOSECONDS
from kactors.transport.envelope import Address


@classes.frozen(repr=False)
class HostFault(Fault):
    """A fault of one host."""

    host: str = attrs.field(validator=check_host, metadata=HOST)


# -- hosts that go down --------------------------------------------------------------------------


class Down(Effect[HostFault]):
    """Stops a host, and starts it again when the fault ends or the world is healed.

    It restarts the host only from the stop that it has caused: a host that was restarted meanwhile
    keeps running, and one that another fault has stopped again stays down. Several faults can share
    a stop, if they begin during a shutdown or lose the disk; then the last one to end restarts it.
    """

    #: False if only the host's processes end, so that all writes are kept.
    loses_power: ClassVar[bool] = True
    #: True if the host starts again with an empty disk.
    loses_disk: ClassVar[bool] = False

    def __init__(
        self, target: FaultTarget, fault: HostFault, owner: str, overlaps: Overlaps
    ) -> None:
        super().__init__(target, fault, owner, overlaps)
        self._incarnation = 0
        self._stops: Overlap[Down, None] = overlaps.of(Down, lambda _: None)

    def begin(self) -> bool:
        """Stop the host, and wipe its disk if that belongs to the fault."""
        target, host = self._target, self._fault.host
        up = target.up(host)
        if up:
            self._felt = target.activity(host) > 0
            target.crash(host, power=self.loses_power)
        if up or self.loses_disk:
            self._keep_down()
        if not self.loses_disk:
            return up
        disk = target.disk(host)
        if disk is None:
            raise UnsupportedFaultError(f"{self._fault!r}: {host} has no disk that can be lost")
        self._felt = self._felt or disk.used_bytes > 0
        disk.wipe()
        return True

    def end(self) -> None:
        """Start the host, unless it was started meanwhile or another fault keeps it down."""
        target, host = self._target, self._fault.host
        self._stops.remove(host, self._owner)
        if (host, self._incarnation) in self._overlaps.switched_off:
            return
        # A crash has no end of its own, so the host comes back when its disk has been replaced.
        is_kept_down = any(
            other._incarnation == self._incarnation
            and (other._fault.lasting or not self.loses_disk)
            for other in self._stops.values(host)
        )
        if not (target.up(host) or is_kept_down) and target.incarnation(host) == self._incarnation:
            target.restart(host)

    def _keep_down(self) -> None:
        self._incarnation = self._target.incarnation(self._fault.host)
        self._stops.add(self._fault.host, self._owner, self)


_STOP_NS: Final = 30 * NANOSECONDS
"""The time from SIGTERM to SIGKILL, which is also the default for pods."""


class _ShutDown(Down):
    """Shuts a host down in order, and starts it again when it is down and the fault has ended."""

    loses_power = False
    _is_over = False

    def begin(self) -> bool:
        """Stop the programs of the host, or the host at once if it has none."""
        if self._target.up(self._fault.host) and self._end_processes():
            self._keep_down()
            self._felt = True
            return True
        return super().begin()

    def end(self) -> None:
        """Start the host, now or as soon as it is down."""
        self._is_over = True
        super().end()

    def _end_processes(self) -> bool:
        """Begin to end what runs on the host; return False if it can go down at once."""
        shut_down = getattr(self._target, "shut_down", None)  # only the worlds of actors have it
        return bool(shut_down and shut_down(self._fault.host, _STOP_NS, self._start_if_over))

    def _start_if_over(self) -> None:
        if self._is_over:
            super().end()


@kind_of_fault
@classes.frozen(repr=False)
class Crash(HostFault):
    """A host loses power: memory and unsynced disk writes are lost.

    The host stays down until a `Restart`, or until all faults are ended.
    """

    stops_host: ClassVar[bool] = True
    lasting: ClassVar[bool] = False
    live = True
    effect = Down


class _Start(Effect[HostFault]):
    """Starts a host that is down."""

    def begin(self) -> bool:
        """Start the host, unless it is up or the cloud has switched it off."""
        target, host = self._target, self._fault.host
        if target.up(host) or (host, target.incarnation(host)) in self._overlaps.switched_off:
            return False
        target.restart(host)
        return True

    def felt(self) -> bool:
        """Return whether something has run on the host again."""
        return self._target.activity(self._fault.host) > 0


@kind_of_fault
@classes.frozen(repr=False)
class Restart(HostFault):
    """A host that is down starts again from its disk; no effect on a host that is up."""

    stops_host: ClassVar[bool] = True
    lasting: ClassVar[bool] = False
    live = True
    effect = _Start


@kind_of_fault
@classes.frozen(repr=False)
class Bounce(HostFault):
    """A host loses power and starts again when the fault ends.

    Finds acknowledged data that was never synced.

    The host's tasks end at once, and its actors lose their state. Writes that were not synced may
    be lost. When the fault ends, the deployed actors and programs start again.

    Raises:
        InvalidFaultError: ``host`` is not one name, or the fault has neither ``end`` nor
            ``forever=True``.

    Example:
        >>> from kactors.actors import Actor, World
        >>> from kactors.faults import At, Bounce, For
        >>> class Database(Actor):
        ...     async def on_start(self):
        ...         print("started at", round(world.time))
        >>> with World() as world:
        ...     world.add_host("a").deploy(Database, "db")
        ...     injector = world.inject(Bounce("a", start=At(5), end=For(10)))
        ...     world.run_for(20)
        started at 0
        started at 15
    """

    stops_host: ClassVar[bool] = True
    live = True
    effect = Down


class _ProcessesKilled(_ShutDown):
    """Stops a host without a loss of power, and without a warning to its processes."""

    def begin(self) -> bool:
        """Kill the processes; the kernel runs on, and refuses requests to them."""
        was_up = super().begin()
        if was_up and (refuse := getattr(self._target, "refuse_requests", None)):
            refuse(self._fault.host)
        return was_up

    def _end_processes(self) -> bool:
        start = self._fault.start
        if isinstance(start, When) and isinstance(start.trigger, Point) and not start.delay_ns:
            return False  # the operation that follows must not happen
        kill = getattr(self._target, "kill_processes", None)
        return bool(kill and kill(self._fault.host, self._start_if_over))


@kind_of_fault
@classes.frozen(repr=False)
class Kill(HostFault):
    """All processes of a host get SIGKILL, and start again when the fault ends.

    Their connections are closed, and all that they have written is kept, synced or not. Finds
    work that is acknowledged too early, and files that are changed in several steps.
    """

    stops_host: ClassVar[bool] = True
    live = True
    effect = _ProcessesKilled


@kind_of_fault
@classes.frozen(repr=False)
class Reboot(HostFault):
    """A host shuts down cleanly, and starts again when the fault ends; all writes are kept.

    Its programs get SIGTERM, and then the components of a cluster: a scheduler releases its Lease,
    and etcd transfers its leadership. On a host without components, the actors stop as at the end
    of a `LiveWorld`, if any has an ``on_stop``. The host goes down with its containers and other
    actors when these have ended or after 30 seconds, even if the fault is over by then.
    """

    stops_host: ClassVar[bool] = True
    live = True
    effect = _ShutDown


# -- hosts that stand still, and actors that end -------------------------------------------------


class _Paused(Effect[HostFault]):
    """Suspends a host until the last `Pause` or `Stop` of it has ended.

    While both last, the `Pause` decides: the kernel is frozen, too.
    """

    def __init__(
        self, target: FaultTarget, fault: HostFault, owner: str, overlaps: Overlaps
    ) -> None:
        super().__init__(target, fault, owner, overlaps)
        #: Each fault with the incarnation that it has suspended; a crash ends the suspension.
        self._pauses: Overlap[tuple[HostFault, int], None] = overlaps.of(_Paused, lambda _: None)

    def begin(self) -> bool:
        """Suspend the host if it is up."""
        host = self._fault.host
        if not self._target.up(host):
            return False
        self._felt = self._target.activity(host) > 0
        self._pauses.add(host, self._owner, (self._fault, self._target.incarnation(host)))
        self._apply_pauses()
        return True

    def end(self) -> None:
        """Resume the host, unless another fault still suspends it."""
        if self._pauses.remove(self._fault.host, self._owner):
            self._apply_pauses()

    def _apply_pauses(self) -> None:
        """Freeze, stop or resume the host, as the faults of its present incarnation say."""
        host = self._fault.host
        now = self._target.incarnation(host)
        faults = [fault for fault, incarnation in self._pauses.values(host) if incarnation == now]
        if not faults:
            self._target.resume(host)
        elif self._target.up(host):
            only_stopped = all(isinstance(fault, Stop) for fault in faults)
            (self._target.stop if only_stopped else self._target.pause)(host)


@kind_of_fault
@classes.frozen(repr=False)
class Pause(HostFault):
    """A host freezes, with its network, while its clocks run on, as in the migration of a VM.

    Finds programs that act on stale state after the pause, an expired lease for instance.
    """

    stops_host: ClassVar[bool] = True
    live = True
    effect = _Paused


@kind_of_fault
@classes.frozen(repr=False)
class Stop(HostFault):
    """All processes of a host stop, as by SIGSTOP or a long garbage collection.

    The kernel still accepts connections and buffers data, so requests are waiting when the
    processes wake, and race with their expired timers. Finds a former leader that answers them.
    """

    stops_host: ClassVar[bool] = True
    live = True
    effect = _Paused


class _Killed(Effect["KillActor"]):
    """Ends one actor; its supervisor decides what follows."""

    def begin(self) -> bool:
        """End the actor if it exists."""
        host, _, name = self._fault.address.partition("/")
        self._felt = self._target.kill_actor(Address(host, name))
        return self._felt


@kind_of_fault
@classes.frozen(repr=False)
class KillActor(Fault):
    """One actor fails; its supervisor restarts it or gives up.

    For a component of a cluster this is SIGKILL: its connections are closed, but it runs no
    cleanup, so that its Lease has to expire.
    """

    lasting: ClassVar[bool] = False
    live = True
    effect = _Killed

    address: str = attrs.field(validator=check_address, metadata=ADDRESS)


class _KeptDown(Effect["StopActor"]):
    """Keeps one actor down until the last `StopActor` of it has ended."""

    def __init__(
        self, target: FaultTarget, fault: "StopActor", owner: str, overlaps: Overlaps
    ) -> None:
        super().__init__(target, fault, owner, overlaps)
        host, _, name = fault.address.partition("/")
        self._address = Address(host, name)
        self._stops: Overlap[None, None] = overlaps.of(_KeptDown, lambda _: None)
        self._lasts = False

    def begin(self) -> bool:
        """Kill the actor if it exists; on a host that is down, keep it from starting."""
        if not self._target.stop_actor(self._address):
            return False
        self._stops.add(self._fault.address, self._owner, None)
        self._lasts = True
        self.felt()
        return True

    def end(self) -> None:
        """Let the actor start, unless another fault still keeps it down."""
        self.felt()
        self._lasts = False
        address = self._fault.address
        if self._stops.remove(address, self._owner) and not self._stops.values(address):
            self._target.start_actor(self._address)

    def felt(self) -> bool:
        """Return whether the host has been up without the actor."""
        self._felt = self._felt or (self._lasts and self._target.up(self._address.host))
        return self._felt


@kind_of_fault
@classes.frozen(repr=False)
class StopActor(Fault):
    """One actor is killed and stays down until the fault ends, while its host refuses its callers.

    Unlike after a crash of the host, its streams break and requests to it fail at once. Finds
    clients that back off for too long, or that give up.
    """

    live = True
    effect = _KeptDown

    address: str = attrs.field(validator=check_address, metadata=ADDRESS)


# -- clocks --------------------------------------------------------------------------------------

_SLOWEST_PPM = -999_999
"""The slowest drift of a clock: one with -1,000,000 parts per million would stand still."""


class _WrongClock(Effect["ClockJump | ClockDrift"]):
    """The common part of both clock faults, which affect all that runs on the host later."""

    def __init__(
        self, target: FaultTarget, fault: "ClockJump | ClockDrift", owner: str, overlaps: Overlaps
    ) -> None:
        super().__init__(target, fault, owner, overlaps)
        self._before: tuple[int, int] | None = None

    def felt(self) -> bool:
        """Return whether a task has run on the host while its clock was wrong."""
        if self._before is not None:
            incarnation, activity = self._progress()
            same_life = incarnation == self._before[0]
            self._felt = activity > (self._before[1] if same_life else 0)
        return self._felt

    def _progress(self) -> tuple[int, int]:
        """Return the host's incarnation and its activity counter."""
        host = self._fault.host
        return self._target.incarnation(host), self._target.activity(host)


class _Jumped(_WrongClock):
    """Sets a wall clock once; nothing sets it back."""

    def begin(self) -> bool:
        """Set the clock."""
        assert isinstance(self._fault, ClockJump), f"{self._fault!r} is not a jump"
        self._before = self._progress()
        self._target.clock(self._fault.host).jump(round(self._fault.seconds * 1e9))
        return True


class _Drifting(_WrongClock):
    """The effect of a clock drift; the drifts of several faults add up."""

    def __init__(
        self, target: FaultTarget, fault: "ClockDrift", owner: str, overlaps: Overlaps
    ) -> None:
        super().__init__(target, fault, owner, overlaps)
        self._ppm = fault.ppm
        self._drifts: Overlap[int, int] = overlaps.of(
            _Drifting, lambda host: target.clock(host).drift_ppm
        )

    def begin(self) -> bool:
        """Add the drift."""
        self._before = self._progress()
        self._drifts.add(self._fault.host, self._owner, self._ppm)
        self._apply_drift()
        return True

    def end(self) -> None:
        """Remove the drift; those of other faults stay."""
        if self._drifts.remove(self._fault.host, self._owner):
            self.felt()
            self._before = None
            self._apply_drift()

    def _apply_drift(self) -> None:
        host = self._fault.host
        drift_ppm = self._drifts.baseline(host) + sum(self._drifts.values(host))
        self._target.set_drift(host, max(_SLOWEST_PPM, drift_ppm))


def _check_jump(instance: object, field: Field, value: object) -> None:
    if not is_number(value) or not value:
        remedy = "give seconds, below 0 to set the clock back; 0 is not a jump"
        raise refuse(instance, field, value, remedy)


@kind_of_fault
@classes.frozen(repr=False)
class ClockJump(HostFault):
    """A host's wall clock is set forward or back; its monotonic clock is not affected.

    Attributes:
        seconds: forward, or back if negative.
    """

    lasting: ClassVar[bool] = False
    live = True
    effect = _Jumped

    seconds: float = attrs.field(validator=_check_jump)


def _check_drift(instance: object, field: Field, value: object) -> None:
    if type(value) is not int or value == 0 or value <= -1_000_000:
        remedy = "give parts per million, not 0, above -1000000 where a clock stands still"
        raise refuse(instance, field, value, remedy)


@kind_of_fault
@classes.frozen(repr=False)
class ClockDrift(HostFault):
    """A host's clocks run too fast, or too slow if ``ppm`` is negative.

    Attributes:
        ppm: parts per million, in addition to the clock's normal drift.
    """

    live = True
    effect = _Drifting

    ppm: int = attrs.field(validator=_check_drift)
