"""Injects the faults of a schedule: selects the targets, and begins and ends each fault.

`Injector.inject` returns whether the fault was injected. It is not if there is no suitable target,
or if the cluster cannot be expected to survive it (the loss of a second disk, a stop while leases
are counted in ticks).

Steps of the clock move the wall clock, never the monotonic one. Unless leases depend on ticks, they
also rush the ticks or hold them up, as in a driver whose timers follow the wall clock.
"""

from collections.abc import Callable

from kactors.evidence.notice import Notice
from kactors.testing.raft.schedules.dice import Dice
from kactors.testing.raft.schedules.schedule import Effect, Kind, RaftFault, Target
from kactors.testing.raft.schedules.storm import offered_kinds
from kactors.testing.raft.simulation import requests
from kactors.testing.raft.simulation.operator import Operator
from kactors.testing.raft.simulation.process import Process
from kactors.testing.raft.simulation.workload import WORKLOAD
lazy from kactors.testing.raft.simulation.world import World

_MS = 1_000_000
#: A wall clock is set back by these multiples of a fault's span; real steps are often long.
_STEPS_BACK = (1, 60, 10)
#: Storms ask more of an implementation for these kinds, but a schedule needs only the plainer one.
_PLAINER = {
    Kind.ANY_CHANGE: Kind.CHANGE,
    Kind.ANY_TRANSFER: Kind.TRANSFER,
    Kind.BIT_ROT: Kind.REBOOT,
}


class Injector:
    """Injects the faults of a schedule into one world."""

    def __init__(self, world: "World") -> None:
        self.world = world
        self.operator = Operator(world)
        self._present_leader = self._former_leader = 0
        tested = world.implementation
        self._offered = offered_kinds(tested.capabilities, world.rulebook.traits)
        self._has_leases = world.knobs.lease_reads or getattr(tested, "always_leases", False)
        self._may_stop = not self._has_leases or getattr(tested, "monotonic_leases", False)

    def inject(self, fault: RaftFault) -> bool:
        """Begin ``fault``; return whether that was possible."""
        world = self.world
        self._note_leader()
        effect = Effect(fault.kind)
        world.tally.counts[fault.kind].armed += 1
        if _PLAINER.get(fault.kind, fault.kind) not in self._offered:
            reason = (
                f"{world.implementation.name} lacks the capability or the trait for it; "
                "declare that in its adapter, or remove the fault"
            )
            text = f"{fault.kind.label} was left out of the schedule: {reason}"
            world.warn(Notice("fault-impossible", text, fault=fault.kind.label))
            return False
        fired = True  # a fault that ends the run at once belongs in its transcript, too
        try:
            if fault.kind in _AT_CLUSTER:
                fired = _AT_CLUSTER[fault.kind](self, fault, effect)
            elif (process := self.victim(fault)) is None:
                fired = False
            elif fault.kind in WORKLOAD:
                effect.felt = True
                WORKLOAD[fault.kind](process, fault.pick)
            else:
                fired = _AT_MEMBERS[fault.kind](self, fault, effect, process)
        finally:
            if fired:
                world.effect(effect)
                world.note(0, "fault", f"{fault!r}")
        return fired

    def _note_leader(self) -> None:
        leader = self.world.leader()
        if leader is not None and leader.member != self._present_leader:
            self._former_leader, self._present_leader = self._present_leader, leader.member

    # Victims

    def victim(self, fault: RaftFault) -> Process | None:
        """Return the target of ``fault``; None if there is none."""
        running = self.world.running
        if not running:
            return None
        leader = self.world.leader()
        others = [process for process in running if process is not leader]
        match fault.target:
            case Target.LEADER if leader is not None:
                return leader
            case Target.OLD_LEADER:
                old = [process for process in others if process.leads]
                old += [other for other in others if other.member == self._former_leader]
                if old:
                    return old[0]
            case Target.MOST_BEHIND if others:
                return min(others, key=_last_index)
            case Target.MOST_AHEAD if others:
                return max(others, key=_last_index)
            case _:
                member = {
                    Target.LAST_VOTER: self.world.last_voter,
                    Target.LAST_ACKNOWLEDGER: self.world.last_acknowledger,
                    Target.INVOLVED: self.world.coverage.involved,
                }.get(fault.target)
                for process in running:
                    if process.member == member:
                        return process
        return running[fault.pick % len(running)]

    def everyone(self) -> list[int]:
        """Return all members that are part of the cluster."""
        return [member for member, process in self.world.processes.items() if not process.gone]

    def _other_members(self, process: Process) -> list[int]:
        return [member for member in self.everyone() if member != process.member]

    # Processes

    def _crash_and_restart(self, process: Process, effect: Effect, span_ms: int) -> None:
        effect.felt = True
        process.crash(power=effect.kind is not Kind.REBOOT)
        self.world.after(span_ms * _MS, process.start)

    def crash(self, fault: RaftFault, effect: Effect, process: Process) -> bool:
        """Stop a process, and restart it after the fault's duration."""
        self._crash_and_restart(process, effect, 1 if fault.kind is Kind.BOUNCE else fault.span_ms)
        return True

    def crash_later(self, fault: RaftFault, effect: Effect, process: Process) -> bool:
        """Stop a member after a few more steps of its driver, or during one of its next writes."""
        if process.fuse or process.tear or process.writes_fail:
            return False
        if fault.kind is Kind.DISK_ERROR:
            process.writes_fail = True
        elif fault.kind is Kind.TORN_WRITE:
            process.tear = 1 + fault.pick % 4
        else:
            process.fuse = 1 + fault.pick % 12
        process.fuse_effect = effect
        self.world.after(fault.span_ms * _MS, self._revive, process)
        return True

    def _revive(self, process: Process) -> None:
        """Restart a process, and cancel its planned crash."""
        process.cancel_crash()
        process.start()

    def bounce_all(self, fault: RaftFault, effect: Effect) -> bool:
        """Cut the power of all members, and restart them one after the other."""
        running = self.world.running
        dice = Dice(self.world.seed, fault.pick, 0xB0)
        for process in running:
            delay = 1 if fault.pick % 2 == 0 else 1 + dice.below(max(1, fault.span_ms))
            self._crash_and_restart(process, effect, delay)
        return bool(running)

    def bounce_majority(self, fault: RaftFault, effect: Effect, process: Process) -> bool:
        """Cut the power of the target and of enough others to make a majority of those that run."""
        others = [other for other in self.world.running if other is not process]
        dice = Dice(self.world.seed, fault.pick, 0xB1)
        others.sort(key=lambda _: dice.below(1 << 30))
        for victim in (process, *others[: (len(others) + 1) // 2]):
            self._crash_and_restart(victim, effect, 1 + dice.below(max(1, fault.span_ms)))
        return True

    def corrupt(self, fault: RaftFault, effect: Effect, process: Process) -> bool:
        """Restart a member with damaged data; if that is in its log, it has to discard its disk."""
        may_wipe = self.operator.may_wipe(process)
        process.crash(power=False)
        if getattr(process.storage, "corrupt", bool)():
            effect.felt = True
        elif may_wipe:
            return self._replace_disk(fault, effect, process)
        self.world.after(fault.span_ms * _MS, process.start)
        return True

    def wipe(self, fault: RaftFault, effect: Effect, process: Process) -> bool:
        """Delete a disk, if the cluster still has a majority without it."""
        return self.operator.may_wipe(process) and self._replace_disk(fault, effect, process)

    def _replace_disk(self, fault: RaftFault, effect: Effect, process: Process) -> bool:
        world = self.world
        effect.felt = True
        process.wipe()
        world.wiped.append(process.member)
        world.after(min(fault.span_ms, 1000) * _MS, process.start)
        world.after(fault.span_ms * _MS + 1000 * _MS, self.operator.readmit)
        return True

    def pause(self, fault: RaftFault, effect: Effect, process: Process) -> bool:
        """Pause a process; a lease that counts ticks needs its timers to run first afterwards."""
        if fault.kind is Kind.STOP and not self._may_stop:
            return False
        process.suspend(effect)
        self.world.after(fault.span_ms * _MS, process.resume, effect)
        return True

    # Clocks and disks

    def drift(self, fault: RaftFault, effect: Effect, process: Process) -> bool:
        """Lengthen or shorten the ticks: by up to a half, or slightly if leases depend on them."""
        percent = (150, 67, 120, 80)[fault.pick % 4]
        if self._has_leases:
            percent = (101, 99)[fault.pick % 2]
        process.clocks.drift(percent)
        effect.felt = True
        self.world.after(fault.span_ms * _MS, process.clocks.drift, 100)
        return True

    def rush(self, fault: RaftFault, effect: Effect, process: Process) -> bool:
        """Set a wall clock ahead by an election timeout or two."""
        if process.pauses:
            return False
        ticks = self.world.knobs.election_ticks * (1 + fault.pick % 2)
        process.clocks.step(ticks * self.world.knobs.tick_ms * _MS, effect)
        if not self._has_leases:
            effect.felt = True
            process.rush(ticks)
        return True

    def clock_back(self, fault: RaftFault, effect: Effect, process: Process) -> bool:
        """Set a wall clock back by the span of the fault, or by a multiple of it."""
        process.clocks.step(-fault.span_ms * _MS * _STEPS_BACK[fault.pick % 3], effect)
        if not self._has_leases:
            effect.felt = fault.span_ms >= self.world.knobs.tick_ms
            process.ticks_from_ns = self.world.now_ns + fault.span_ms * _MS
        return True

    def slow_disk(self, fault: RaftFault, effect: Effect, process: Process) -> bool:
        """Slow down a disk by a factor of 8 to 64."""
        process.slowness = 8 << fault.pick % 4
        process.disk_effects.append(effect)
        self.world.after(fault.span_ms * _MS, self._write_normally, process, effect)
        return True

    def stall_disk(self, fault: RaftFault, effect: Effect, process: Process) -> bool:
        """Delay all writes until the end of the fault."""
        end_ns = self.world.now_ns + fault.span_ms * _MS
        process.stalled_until_ns = max(process.stalled_until_ns, end_ns)
        process.disk_effects.append(effect)
        self.world.after(fault.span_ms * _MS, self._write_normally, process, effect)
        return True

    def _write_normally(self, process: Process, effect: Effect) -> None:
        if effect in process.disk_effects:
            process.disk_effects.remove(effect)
        if not process.disk_effects:
            process.slowness = 1
            process.stalled_until_ns = 0

    # Links

    def _cut_links(self, fault: RaftFault, effect: Effect, pairs: list[tuple[int, int]]) -> bool:
        network = self.world.network
        network.cut(effect, pairs)
        self.world.after(fault.span_ms * _MS, network.mend, effect)
        return True

    def isolate(self, fault: RaftFault, effect: Effect, process: Process) -> bool:
        """Disconnect a member, alone or with another one, in one or both directions."""
        others = self._other_members(process)
        inside = [process.member]
        if fault.kind is Kind.ISOLATE_PAIR and others:
            inside.append(others.pop(fault.pick % len(others)))
        pairs: list[tuple[int, int]] = []
        if fault.kind is not Kind.DEAF:
            pairs += [(member, other) for member in inside for other in others]
        if fault.kind is not Kind.MUTE:
            pairs += [(other, member) for member in inside for other in others]
        self._cut_links(fault, effect, pairs)
        if fault.kind is Kind.PROPOSE_AND_ISOLATE:
            for _ in range(1 + fault.pick % 4):
                self.world.clients.write(process)
        return True

    def cut_link(self, fault: RaftFault, effect: Effect, process: Process) -> bool:
        """Disconnect the target from another member, in one or both directions."""
        others = self._other_members(process)
        if not others:
            return False
        first, other = process.member, others[fault.pick % len(others)]
        ways = ([(first, other), (other, first)], [(first, other)], [(other, first)])
        return self._cut_links(fault, effect, ways[fault.pick // 8 % 3])

    def partition(self, fault: RaftFault, effect: Effect) -> bool:
        """Partition the cluster: in halves, with or without a bridge, or as a ring."""
        dice = Dice(self.world.seed, fault.pick, 0xBA)
        order = sorted(self.everyone(), key=lambda _: dice.below(1 << 30))
        count = len(order)
        if count < 3:
            return False
        if fault.kind is Kind.RING:
            rank = order.index
            pairs = [(a, b) for a in order for b in order if 1 < abs(rank(a) - rank(b)) < count - 1]
        else:
            half = order[: count // 2]
            rest = order[count // 2 + (fault.kind is Kind.BRIDGE) :]
            pairs = [pair for a in half for b in rest for pair in ((a, b), (b, a))]
        return self._cut_links(fault, effect, pairs)

    def hold(self, fault: RaftFault, effect: Effect, process: Process) -> bool:
        """Delay messages from, to, or around the target until the end of the fault."""
        others = self._other_members(process)
        outward = [(process.member, other) for other in others]
        inward = [(other, process.member) for other in others]
        pairs = (outward, inward, outward + inward)[fault.pick % 3]
        self.world.network.hold(effect, pairs)
        self.world.after(fault.span_ms * _MS, self._release, effect, fault.pick // 3 % 2 == 1)
        return True

    def _release(self, effect: Effect, backwards: bool) -> None:
        """Deliver the messages that a fault has held."""
        self.world.network.release(self.world.now_ns, effect, backwards=backwards)

    def swizzle(self, fault: RaftFault, effect: Effect) -> bool:
        """Block random links one by one, and release them in another order."""
        world, members = self.world, self.everyone()
        dice = Dice(world.seed, fault.pick, 0x5A)
        chosen = [member for member in members if dice.below(2)]
        span = max(2, fault.span_ms)
        for member in chosen:
            pairs = [(other, member) for other in members if other != member]
            # Each half of the span has its own order; one effect stands for all.
            part = Effect(fault.kind)
            world.after(dice.below(span // 2) * _MS, self._hold_part, part, pairs)
            end = (span // 2 + dice.below(span // 2)) * _MS
            world.after(end, self._release_part, effect, part)
        return bool(chosen)

    def _hold_part(self, part: Effect, pairs: list[tuple[int, int]]) -> None:
        if not self.world.resting:
            self.world.network.hold(part, pairs)

    def _release_part(self, effect: Effect, part: Effect) -> None:
        self._release(part, backwards=False)  # only now does a part know of held TCP segments
        effect.felt = effect.felt or part.felt

    def replay(self, fault: RaftFault, effect: Effect, process: Process) -> bool:
        """Deliver old messages again, to or from the target, in order or reversed."""
        others = self._other_members(process)
        if not others:
            return False
        now_ns, backwards = self.world.now_ns, fault.pick // 24 % 2 == 1
        for other in others:
            pair = (other, process.member) if fault.pick % 2 == 0 else (process.member, other)
            if self.world.network.replay(now_ns, *pair, fault.pick // 2, backwards=backwards):
                effect.felt = True
        return True

    def drop(self, fault: RaftFault, effect: Effect, process: Process) -> bool:
        """Lose the messages of the target that are under way."""
        del fault
        effect.felt = self.world.drop_messages(process.member) > 0
        return True

    def burst_of_faults(self, fault: RaftFault, effect: Effect) -> bool:
        """Increase the rates of lost or repeated messages on all links."""
        loss = (150, 400)[fault.pick % 2] if fault.kind is Kind.LOSS else 0
        echo = (100, 300)[fault.pick % 2] if fault.kind is Kind.DUPLICATE else 0
        burst = (effect, loss, echo)
        self.world.network.begin_burst(burst)
        self.world.after(fault.span_ms * _MS, self.world.network.end_burst, burst)
        return True

    # The cluster at work

    def change(self, fault: RaftFault, effect: Effect) -> bool:
        """Change the membership; without a leader, wait up to eight election timeouts for one."""
        if self.world.leader() is not None:
            effect.felt = self.operator.change(fault.pick)
            return effect.felt
        self._change_later(fault.pick, effect, 16, None)
        return True

    def any_change(self, fault: RaftFault, effect: Effect) -> bool:
        """Ask the leader for a change that may be pointless or invalid."""
        effect.felt = self.operator.change(fault.pick, is_arbitrary=True)
        return self.world.leader() is not None

    def _change_later(self, pick: int, effect: Effect, tries: int, seen: Process | None) -> None:
        """Change the membership after a leader has been stable for half an election timeout."""
        world = self.world
        leader = world.leader()
        if world.resting or not tries:
            return
        if leader is not None and leader is seen:
            effect.felt = self.operator.change(pick)
            return
        timeout_ns = world.knobs.election_ticks * world.knobs.tick_ms * _MS
        world.after(timeout_ns // 2, self._change_later, pick, effect, tries - 1, leader)

    def transfer(self, fault: RaftFault, effect: Effect) -> bool:
        """Transfer leadership to the target, or to another member if it leads already."""
        leader, process = self.world.leader(), self.victim(fault)
        if leader is None or process is None:
            return False
        others = [follower for follower in self.world.running if follower is not leader]
        if process is leader:
            if not others:
                return False
            process = others[fault.pick % len(others)]
        effect.felt = True
        leader.do(requests.transfer, leader, process.member)
        return True

    def heal(self, fault: RaftFault, effect: Effect) -> bool:
        """End all disconnections, and start all members."""
        del fault
        effect.felt = True
        world = self.world
        world.network.heal(world.now_ns)
        for process in list(world.processes.values()):
            process.start()
        return True


def _last_index(process: Process) -> int:
    return process.view.last_index if process.view is not None else 0


#: Faults of one member, which is their last argument.
_AT_MEMBERS: dict[Kind, Callable[[Injector, RaftFault, Effect, Process], bool]] = {
    Kind.REBOOT: Injector.crash,
    Kind.LONG_BOUNCE: Injector.crash,
    Kind.BOUNCE_AT_STEP: Injector.crash_later,
    Kind.TORN_WRITE: Injector.crash_later,
    Kind.BOUNCE: Injector.crash,
    Kind.LOSE_DISK: Injector.wipe,
    Kind.PAUSE: Injector.pause,
    Kind.CLOCK_DRIFT: Injector.drift,
    Kind.CLOCK_JUMP: Injector.rush,
    Kind.SLOW_DISK: Injector.slow_disk,
    Kind.STALLED_DISK: Injector.stall_disk,
    Kind.ISOLATE: Injector.isolate,
    Kind.ISOLATE_PAIR: Injector.isolate,
    Kind.PROPOSE_AND_ISOLATE: Injector.isolate,
    Kind.DEAF: Injector.isolate,
    Kind.MUTE: Injector.isolate,
    Kind.CUT: Injector.cut_link,
    Kind.CLOG: Injector.hold,
    Kind.REPLAY: Injector.replay,
    Kind.BOUNCE_MAJORITY: Injector.bounce_majority,
    Kind.STOP: Injector.pause,
    Kind.CLOCK_BACK: Injector.clock_back,
    Kind.DISK_ERROR: Injector.crash_later,
    Kind.BIT_ROT: Injector.corrupt,
    Kind.DROP: Injector.drop,
}
#: Faults of several members.
_AT_CLUSTER: dict[Kind, Callable[[Injector, RaftFault, Effect], bool]] = {
    Kind.BOUNCE_ALL: Injector.bounce_all,
    Kind.PARTITION: Injector.partition,
    Kind.BRIDGE: Injector.partition,
    Kind.RING: Injector.partition,
    Kind.SWIZZLE_CLOG: Injector.swizzle,
    Kind.LOSS: Injector.burst_of_faults,
    Kind.DUPLICATE: Injector.burst_of_faults,
    Kind.CHANGE: Injector.change,
    Kind.TRANSFER: Injector.transfer,
    Kind.HEAL: Injector.heal,
    Kind.ANY_CHANGE: Injector.any_change,
}
