"""Replays a trace with our scheduler's core. Scheduling takes no virtual time."""

import gc
import sys
from collections import deque
from collections.abc import Callable
from functools import partial
from types import BuiltinFunctionType, FunctionType, ModuleType
from typing import Final

from kactors.api.features import enabled
from kactors.api.meta import key_of
from kactors.api.objects import Object, field
from kactors.api.pods import host_ports
from kactors.api.times import format_micro_time, format_time
from kactors.bench.clock import cpu_ns, thread_cpu_ns
from kactors.bench.notices import still_waiting
from kactors.bench.progress import Progress, silent
from kactors.bench.traces.events import SECOND, Trace
from kactors.bench.traces.gpu_sharing import GpuShare
from kactors.bench.traces.results.meter import Meter
from kactors.bench.traces.simulation.backlog import Backlog
from kactors.bench.traces.simulation.gang_ports import has_gang_port
from kactors.bench.traces.simulation.player import Player
from kactors.bench.traces.simulation.retry_order import RetryOrder
from kactors.evidence.notice import Notice
from kactors.scheduler.binding import Binding
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.effects import EvictPod, PatchPodStatus
from kactors.scheduler.plugins.node_ports import NodePorts
from kactors.scheduler.pod_groups import group_of
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.queue.scheduling_queue import SchedulingQueue
from kactors.scheduler.schedule_one import SchedulingAttempt

#: Attempts between two progress reports.
_TURN: Final = 256
#: The number of pods at which the scheduler's memory is measured first; then at each doubling.
_FIRST_MEASURED: Final = 1024
_MICROSECOND: Final = 1000
_CODE: Final = (type, ModuleType, FunctionType, BuiltinFunctionType)


class Replay:
    """One replay of a trace; it is the player's ``Cluster``.

    Args:
        core: a scheduler that has not seen any object.
        progress: called now and then with the number of pods that have arrived.
        backlog: whether to leave out attempts that must fail; see `Backlog`.

    Attributes:
        meter: the results, also after an interrupt.
    """

    def __init__(
        self,
        trace: Trace,
        core: SchedulerCore,
        progress: Progress = silent,
        *,
        backlog: bool = True,
    ) -> None:
        self.meter = Meter(trace)
        self.meter.ties = core.config.ties
        self._order = RetryOrder(core)
        self._has_new_room = self._is_evicting = False
        # The rest of the preemptions of this instant. The scheduler runs after each step.
        self._steps: deque[Callable[[], None]] = deque()
        self.meter.queue_sort = self._order.sort.name
        core.queue.place_of = self._order.place_of
        self._until_ns = trace.until_ns
        self._has_gangs = trace.has_gangs
        self._shares_gpus = trace.shares_gpus
        self._last_start_ns = 0
        self._core = core
        self._progress = progress
        self._holds_back = backlog
        self._backlog = Backlog(core, self._order)
        self._player = Player(trace, self, self.meter)
        self._objects: dict[tuple[str, str], Object] = {}
        self._waiting: dict[str, tuple[Object, int]] = {}
        self._gang_failures: dict[tuple[str, str], dict[str, PodInfo]] = {}
        self._measured_alive = self._measured_arrived = _FIRST_MEASURED // 2
        self._reasons: dict[str, str] = {}

    def run(self) -> None:
        """Replay the trace until nothing more can happen.

        Raises:
            TraceError: the trace changes a node that does not exist.
        """
        began_ns = cpu_ns()
        try:
            self._play()
            self.meter.complete = True
            self.meter.notes += self._idle_plugins()
        finally:
            self._measure_memory()
            self.meter.cpu_seconds = (cpu_ns() - began_ns - self.meter.overhead_ns) / SECOND
            self._note_waiting()
            self._player.finish()

    def _idle_plugins(self) -> list[Notice]:
        """Return a notice for each score plugin that never preferred a node."""
        # With shared GPUs, such a plugin may still have chosen among the GPUs of a node.
        case = "slight" if self._shares_gpus else ""
        return [notice.in_case(case) for notice in self._core.score_warnings()]

    def _play(self) -> None:
        player, core = self._player, self._core
        patience_ns = core.config.unschedulable_flush_ns + SchedulingQueue.FLUSH_INTERVAL_NS
        retry_ns: int | None = None
        while not player.is_over:
            event_ns = player.next_ns()
            expiry_ns = core.cycles.waiting.next_expiry_ns()
            if event_ns is None and retry_ns is None:
                return
            times = (event_ns, retry_ns, expiry_ns, self._until_ns)
            now_ns = min(time for time in times if time is not None)
            player.advance(now_ns)
            if expiry_ns is not None:
                for attempt in core.cycles.expire(now_ns):
                    self._backlog.freed(attempt.pod.node_name)
            progressed = self._schedule(now_ns)
            while self._steps:
                self._steps.popleft()()
                progressed |= self._schedule(now_ns)
            # The queue tries its pods again every five minutes. Once after each change is enough,
            # and a trace of months would otherwise consist of these attempts.
            if progressed or now_ns == event_ns:
                retry_ns = now_ns + patience_ns if self._may_retry() else None
            elif now_ns == retry_ns:
                retry_ns = None

    def _may_retry(self) -> bool:
        queue = self._core.queue
        return bool(len(queue)) and len(queue) > queue.pending().gated

    def _schedule(self, now_ns: int) -> bool:
        """Run the scheduler until it is idle or has chosen victims; return whether it has bound."""
        core, attempts = self._core, self.meter.attempts
        released, progressed, failures = "", False, 0
        # Plugins that reject pods at Permit can make them wake each other without end.
        while failures <= 4 * len(self._waiting) + _TURN:
            # With only some of a gang's victims gone, a small job would overtake earlier ones.
            if not self._gang_failures and not core.cycles.is_within_group:
                if self._has_new_room:
                    self._has_new_room = False
                    self._begin_pass(now_ns)
                    released = ""  # Another pod of the backlog may be first now.
                released = released or self._backlog.release_next()
            began_ns = thread_cpu_ns()
            attempt = core.schedule_one(now_ns)
            if attempt is None:
                if not released and not self._gang_failures:
                    break
                released, self._gang_failures = "", {}
                continue
            attempts.add((thread_cpu_ns() - began_ns) / SECOND)
            if not attempts.count % _TURN:
                self._progress(self.meter.arrived)
            if attempt.pod.uid == released:
                released = ""
            if attempt.binding is None:
                failures += 1
                steps = len(self._steps)
                self._failed(attempt)
                if len(self._steps) > steps:
                    # Or all pods of an array job would choose victims before any room is free.
                    break
            elif not attempt.binding.waits_for:
                progressed, failures = True, 0
                self._bind(attempt.binding, now_ns)
        return progressed

    def _begin_pass(self, now_ns: int) -> None:
        for uid in self._order.begin_pass(now_ns):
            self._backlog.reorder(uid)
            for follower in self._order.followers(uid):
                self._core.queue.reorder(follower)

    def _bind(self, binding: Binding, now_ns: int) -> None:
        uid, node = binding.pod.uid, binding.pod.node_name
        self._core.cycles.bound(binding)
        pod, _ = self._waiting.pop(uid)
        was_last = not self._waiting or self._order.is_behind(uid)
        self._order.remove(uid)
        self._reasons.pop(uid, None)
        status = {"startTime": self._stamp_start(now_ns)}
        bound = {**pod, "spec": {**pod["spec"], "nodeName": node}, "status": status}
        self._core.pod_changed(pod, bound, now_ns)
        share = binding.framework.plugins.get(GpuShare.name)
        self._player.bound(
            uid, node, share.devices.get(uid) if isinstance(share, GpuShare) else None
        )
        if binding.pod.nominated_node_name:
            self._backlog.freed(binding.pod.nominated_node_name)
            if not enabled("BindingIsNoDeletion", self._core.config.minor):
                # This causes another pass. The last victim is back by then, unless no attempt
                # follows that of this pod.
                if was_last:
                    self._has_new_room = True
                else:
                    self._steps.append(partial(self._begin_pass, now_ns))

    def _stamp_start(self, now_ns: int) -> str:
        """Return a pod's ``startTime``; preemption prefers the victims that have started last.

        Of victims with the same time, the order on their node decides. Even a failed attempt of a
        gang changes that order, so with gangs no two pods get the same time.
        """
        if not self._has_gangs:
            return format_time(now_ns)
        self._last_start_ns = max(now_ns, self._last_start_ns + _MICROSECOND)
        return format_micro_time(self._last_start_ns)

    def _failed(self, attempt: SchedulingAttempt) -> None:
        pod, may_wait = attempt.pod, self._holds_back
        self._order.failed(pod.uid)
        self._preempt(pod, [it.pod.uid for it in attempt.effects if isinstance(it, EvictPod)])
        for effect in attempt.effects:
            if isinstance(effect, PatchPodStatus):
                if effect.reason:
                    self._reasons[effect.pod.uid] = effect.message
                    self._player.rejected(effect.pod.uid, effect.message)
                if effect.reason == "SchedulerError" and effect.pod.uid == pod.uid:
                    self.meter.problem("scheduler-error", f"{pod.key}: {effect.message}")
                    may_wait = False
                if effect.nominated_node is not None:
                    self._nominate(effect.pod.uid, effect.nominated_node)
        if may_wait and not self._core.nominator.node_of(pod.uid):
            self._hold(pod)

    def _preempt(self, pod: PodInfo, victims: list[str]) -> None:
        """Evict victims one by one. With gangs no attempt comes between, since they go as one."""
        if not any(map(group_of, filter(None, (pod, *map(self._core.cache.pod, victims))))):
            self._steps.extendleft(partial(self._evict, uid) for uid in reversed(victims))
            return
        for uid in victims:
            self._player.evicted(uid, preempted=True)
            self._begin_pass(self._player.now_ns)

    def _evict(self, uid: str) -> None:
        """Delete a victim. The waiting pods are tried before the pod that replaces it arrives."""
        self._is_evicting = True
        self._player.evicted(uid, preempted=True)
        self._is_evicting = False

    def _nominate(self, uid: str, node: str) -> None:
        """Write the nomination of a preemptor, or remove that of a pod whose place it takes."""
        old, arrived_ns = self._waiting[uid]
        before = field(old, "status", "nominatedNodeName", default="")
        if node == before:
            return
        new = {**old, "status": {"nominatedNodeName": node}}
        self._waiting[uid] = (new, arrived_ns)
        self._core.pod_changed(old, new, self._player.now_ns)
        if before:
            self._backlog.freed(before)

    def _hold(self, pod: PodInfo) -> None:
        """Offer a pod that has failed to the backlog; a gang when all its members have failed."""
        pods = [pod]
        if name := group_of(pod):
            members = self._core.groups.members(pod.namespace, name)
            key = (pod.namespace, name)
            if key not in self._gang_failures and any(map(self._core.cache.pod, members)):
                return  # The rest of a gang that has started stays in the queue.
            failed = self._gang_failures.setdefault(key, {})
            failed[pod.uid] = pod
            if len(failed) < len(members):
                return
            pods = list(self._gang_failures.pop(key).values())
        queued = [self._core.queue.unschedulable(member.uid) for member in pods]
        if all(queued) and not any(self._core.nominator.node_of(member.uid) for member in pods):
            arrived_ns = min(self._waiting[member.uid][1] for member in pods)
            self._backlog.hold([entry for entry in queued if entry], arrived_ns)

    def put(self, obj: Object) -> None:
        """Show a new or changed object to the scheduler."""
        core, now_ns = self._core, self._player.now_ns
        if self._is_evicting:
            self._steps.appendleft(partial(self.put, obj))
            return
        if obj["kind"] == "Pod":
            spec = obj["spec"]
            if spec.get("schedulerName", "default-scheduler") not in core.frameworks:
                obj = {**obj, "spec": {**spec, "schedulerName": next(iter(core.frameworks))}}
            self._waiting[obj["metadata"]["uid"]] = (obj, now_ns)
            self._order.add(obj["metadata"]["uid"], now_ns)
            if "schedulingGroup" in spec:
                group = spec["schedulingGroup"]["podGroupName"]
                self._backlog.give_back(
                    next(iter(core.groups.members(obj["metadata"]["namespace"], group)), "")
                )
            core.pod_changed(None, obj, now_ns)
            return
        key = (obj["kind"], key_of(obj))
        old, self._objects[key] = self._objects.get(key), obj
        if obj["kind"] == "Node":
            # Without nodes, pods back off as after an error, and no event ends that.
            for uid in () if core.cache.node_count else self._waiting:
                core.queue.activate(uid)
            core.node_changed(old, obj, now_ns)
            self._backlog.freed(obj["metadata"]["name"])
            self._has_new_room = True
        else:
            core.object_changed(obj["kind"], old, obj, now_ns)

    def delete(self, obj: Object) -> None:
        """Show the deletion of an object to the scheduler."""
        core, now_ns = self._core, self._player.now_ns
        if obj["kind"] == "Pod":
            # The scheduler's data is largest just before a pod leaves, or at the end.
            if (
                self._player.alive >= 2 * self._measured_alive
                or self.meter.arrived >= 4 * self._measured_arrived
            ):
                self._measure_memory()
            uid = obj["metadata"]["uid"]
            self._backlog.give_back(uid)
            placed = core.cache.pod(uid)
            if node := placed.node_name if placed else core.nominator.node_of(uid):
                self._backlog.freed(node)
                self._has_new_room = True
            self._waiting.pop(uid, None)
            self._reasons.pop(uid, None)
            core.pod_changed(obj, None, now_ns)
            self._order.remove(uid)
        elif obj["kind"] == "Node":
            core.node_changed(self._objects.pop(("Node", key_of(obj))), None, now_ns)
        else:
            old = self._objects.pop((obj["kind"], key_of(obj)))
            core.object_changed(obj["kind"], old, None, now_ns)

    def _note_waiting(self) -> None:
        """Explain the pods that still wait at the end of the trace by the oldest of them."""
        if not self.meter.complete or not self._waiting:
            return
        uid, (pod, _) = next(iter(self._waiting.items()))
        reason = self._reasons.get(uid, "its gang is incomplete, or a plugin holds it back")
        if name := field(pod, "spec", "schedulingGroup", "podGroupName"):
            # Only the members that found no node have the reasons of the filters.
            members = self._core.groups.members(pod["metadata"]["namespace"], name)
            reasons = (self._reasons.get(member, "") for member in (uid, *members))
            reason = next((text for text in reasons if text.startswith("0/")), reason)
        if has_gang_port(host_ports(pod["spec"])):
            reason = reason.replace(NodePorts.REFUSED.reasons[0], "node(s) had a pod of this job")
        self.meter.notes.append(still_waiting(len(self._waiting), pod["metadata"]["name"], reason))

    def _measure_memory(self) -> None:
        began_ns = thread_cpu_ns()
        self._measured_alive = max(self._measured_alive, self._player.alive)
        self._measured_arrived = max(self._measured_arrived, self.meter.arrived)
        size = _deep_size(self._core, self._backlog)
        self.meter.memory_bytes = max(self.meter.memory_bytes or 0, size)
        self.meter.overhead_ns += thread_cpu_ns() - began_ns


def _deep_size(*roots: object) -> int:
    """Return the bytes of all data that can be reached from some objects.

    The size of the process would not do: it includes the trace, and never shrinks between policies.
    """
    seen: set[int] = set()
    total, layer = 0, list(roots)
    while layer:
        fresh = {id(obj): obj for obj in layer if id(obj) not in seen}
        seen.update(fresh)
        data = [obj for obj in fresh.values() if not isinstance(obj, _CODE)]
        total += sum(map(sys.getsizeof, data))
        layer = gc.get_referents(*data)
    return total
