"""The scheduler without I/O: receives changes and times, and returns effects to carry out."""

from collections.abc import Callable, Generator, Sequence
from typing import Any, Self

import attrs

from kactors.api.features import enabled
from kactors.api.objects import Object, field
from kactors.evidence.notice import Notice
from kactors.runtime.random import stream
from kactors.scheduler.algorithm import Algorithm, ExtendedCycle, ScalarAlgorithm
from kactors.scheduler.cache import Cache
from kactors.scheduler.cluster_view import ClusterView
from kactors.scheduler.config import Profile, SchedulerConfig
from kactors.scheduler.errors import ConfigurationError
from kactors.scheduler.extenders import EXTENDER, ExtenderFailed, ExtenderRequest, Extenders
from kactors.scheduler.framework.cluster_event import (
    Action,
    ClusterEvent,
    EventResource,
    PluginEvent,
)
from kactors.scheduler.framework.cycle_state import Handle
from kactors.scheduler.framework.framework import Framework, Registry, build_framework
from kactors.scheduler.growing import GrowingAlgorithm
from kactors.scheduler.node_info import NodeFacts
from kactors.scheduler.plugins.registry import default_registry
from kactors.scheduler.pod_groups import COMPOSITE, PodGroups, group_of
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.queue.events import (
    ASSIGNED_POD_ADD,
    ASSIGNED_POD_DELETE,
    NODE_ADD,
    NODE_DELETE,
    UNSCHEDULED_POD_ADD,
    Happening,
    change_of_object,
    changes_of_node,
    changes_of_pod,
)
from kactors.scheduler.queue.hints import Hints
from kactors.scheduler.queue.nominator import Nominator
from kactors.scheduler.queue.scheduling_queue import SchedulingQueue
from kactors.scheduler.schedule_one import ScheduleOne, SchedulingAttempt
lazy from kactors.scheduler.vector.algorithm import VectorAlgorithm


class SchedulerCore:
    """The core of the scheduler: its cache, its queue, and its algorithms.

    Attributes:
        view: other objects.
        queue: pods without a node.
        frameworks: the profiles, by scheduler name.
        cycles: the attempts.
        groups: pods that are scheduled together.
    """

    def __init__(
        self,
        config: SchedulerConfig | None = None,
        *,
        seed: int = 0,
        registry: Registry | None = None,
        vector: bool | None = True,
        ask: Callable[[ExtenderRequest], Any] | None = None,
    ) -> None:
        """Create a scheduler with an empty cache.

        Args:
            config: the configuration; by default upstream's.
            seed: the seed of random choices.
            registry: the available plugins; the default ones if None.
            vector: whether to evaluate all nodes at once, rather than one by one; None to do so
                once there is enough work to pay for loading numpy.
            ask: sends a request to an extender and returns the answer, or raises `ExtenderFailed`.
                The actor `Scheduler` sends HTTP requests instead.

        Raises:
            ConfigurationError: the configuration cannot be used.
        """
        self.config = config or SchedulerConfig()
        self.cache = Cache()
        self.view = ClusterView()
        self.nominator = Nominator()
        self.groups = PodGroups()
        self._latest_ns = 0
        # Earlier event handlers take the binding of a nominated pod for its deletion, and ignore
        # that an assumed pod is terminating.
        self._binding_frees_place = not enabled("BindingIsNoDeletion", self.config.minor)
        chosen = default_registry() if registry is None else registry
        self.frameworks: dict[str, Framework] = {}
        ignored = [name for extender in self.config.extenders for name in extender.ignored]
        for given in self.config.profiles:
            unscored = self.config.unscored.split()
            profile = given.without_scores(unscored) if unscored else given
            handle = Handle(
                cache=self.cache,
                view=self.view,
                nominator=self.nominator,
                chance=stream(seed, "preemption", profile.scheduler_name),
                groups=self.groups,
                minor=self.config.minor,
            )
            self.frameworks[profile.scheduler_name] = build_framework(
                _ignoring(profile, ignored), chosen, handle
            )
        self._has_gangs = any(framework.gangs is not None for framework in self.frameworks.values())
        self.queue = self._make_queue()
        ties = stream(seed, "ties") if self.config.ties == "random" else None
        percentage = self.config.percentage_of_nodes_to_score
        self.algorithm: Algorithm
        if vector is None:
            self.algorithm = GrowingAlgorithm(self.cache, percentage, ties)
        elif vector:
            self.algorithm = VectorAlgorithm(self.cache, percentage, ties)
        else:
            self.algorithm = ScalarAlgorithm(percentage, ties)
        self._ask = ask
        self.extended: ExtendedCycle | None = None
        if self.config.extenders:
            plain = ScalarAlgorithm(percentage, ties)
            plain.extenders_choose = any(
                extender.filter_verb or extender.prioritize_verb
                for extender in self.config.extenders
            )
            self.extended = ExtendedCycle(Extenders(self.config.extenders), plain, ties)
        self.cycles = ScheduleOne(
            cache=self.cache,
            queue=self.queue,
            nominator=self.nominator,
            frameworks=self.frameworks,
            algorithm=self.algorithm,
            extended=self.extended,
        )

    @classmethod
    def with_seed(cls, config: SchedulerConfig, seed: int) -> Self:
        """Return a scheduler with this configuration and this seed."""
        return cls(config, seed=seed, vector=None)

    def _make_queue(self) -> SchedulingQueue:
        sorts = [framework.plugins.queue_sort[0] for framework in self.frameworks.values()]
        if any(type(plugin) is not type(sorts[0]) for plugin in sorts):
            names = ", ".join(plugin.name for plugin in sorts)
            raise ConfigurationError(
                f"profiles sort the queue by {names}: they share it, use one plugin"
            )
        events = {
            name: [
                (plugin.name, event)
                for plugin in framework.plugins
                for event in plugin.events_to_register()
            ]
            for name, framework in self.frameworks.items()
        }
        if self.config.extenders:  # they give no hints, so any event may change their answer
            anything = PluginEvent(ClusterEvent(EventResource.WILDCARD, ~Action(0)))
            events = {name: [*own, (EXTENDER, anything)] for name, own in events.items()}
        return SchedulingQueue(
            sort=sorts[0],
            pre_enqueue={
                name: framework.plugins.pre_enqueue for name, framework in self.frameworks.items()
            },
            hints=Hints(events),
            nominator=self.nominator,
            config=self.config,
        )

    # -- what happens in the cluster -------------------------------------------------------

    def pod_changed(
        self, old: Object | None, new: Object | None, now_ns: int
    ) -> SchedulingAttempt | None:
        """Process a new pod (``old`` is None), a changed or a deleted one (``new`` is None).

        A pod that has ended counts as deleted. Returns the effects for a deleted pod that was
        waiting for permission.
        """
        if new is not None:
            known = self.cache.pod(new["metadata"].get("uid", ""))
            pod = PodInfo.of(new, known)
            if pod.ended:
                return self._gone(pod, now_ns)
            if self._has_gangs:
                self.groups.see(pod)
            if pod.node_name:
                self._assigned(known, pod, now_ns)
                if self._binding_frees_place and old is not None and _is_nominated(old):
                    self._left_place(PodInfo.of(old), now_ns)
            elif known is not None and pod.terminating and not self._binding_frees_place:
                return self._gone(pod, now_ns)  # It is assumed, and can no longer be bound.
            else:
                self._unassigned(pod, now_ns)
        elif old is not None:
            known = self.cache.pod(old["metadata"].get("uid", ""))
            is_same = known is not None and known.pod is old
            return self._gone(known if known and is_same else PodInfo.of(old, known), now_ns)
        return None

    def _assigned(self, known: PodInfo | None, pod: PodInfo, now_ns: int) -> None:
        """Process a pod that is on a node; ``known`` is its previous state."""
        confirmed = known is not None and not self.cache.is_assumed(pod.uid)
        self.queue.delete(pod.uid)
        self.cache.add_pod(pod)
        if known is None or not confirmed:
            self.queue.move_all(Happening(ASSIGNED_POD_ADD, None, pod), now_ns)
            return
        for event in changes_of_pod(known, pod, EventResource.ASSIGNED_POD):
            self.queue.move_all(Happening(event, known, pod), now_ns)

    def _unassigned(self, pod: PodInfo, now_ns: int) -> None:
        """Process a pod without a node: queue it if it belongs to this scheduler."""
        if pod.needs.scheduler_name not in self.frameworks:
            return
        if self.cache.is_assumed(pod.uid):
            self.queue.update_assumed(pod)
            return
        known = self.queue.find(pod.uid)
        if known is not None:
            self.queue.update(pod, now_ns)
            if known.nominated_node_name not in {"", pod.nominated_node_name}:
                self._left_place(known, now_ns)
        elif not pod.terminating:
            self.queue.add(pod, now_ns)
            # Until a pod completes its gang it helps nobody, and gangs have thousands of pods.
            gangs = self.frameworks[pod.needs.scheduler_name].gangs
            if gangs is not None and group_of(pod) and gangs.pre_enqueue(pod) is None:
                self.queue.move_all(Happening(UNSCHEDULED_POD_ADD, None, pod), now_ns)

    def _left_place(self, pod: PodInfo, now_ns: int) -> None:
        """Retry pods that were rejected because of a pod nominated to the same node.

        Source: kubernetes pkg/scheduler/eventhandlers.go (``hasNominatedNodeNameChanged``).
        """
        self.queue.move_all(
            Happening(ASSIGNED_POD_DELETE, pod),
            now_ns,
            lambda other: other.priority <= pod.priority,
        )

    def _gone(self, pod: PodInfo, now_ns: int) -> SchedulingAttempt | None:
        """Remove a deleted pod from the queue and the cache."""
        self.groups.forget(pod.uid)
        nominated = self.nominator.node_of(pod.uid)
        # A binding that is under way will fail, and then release what the plugins have reserved.
        is_binding = self.cache.is_assumed(pod.uid) and pod.uid in self.queue
        self.queue.delete(pod.uid)
        if pod.uid in self.cycles.waiting:
            return self.cycles.reject(pod.uid, "", "the pod was deleted", now_ns)
        known = self.cache.remove_pod(pod.uid)
        if known is not None:
            for framework in () if is_binding else self.frameworks.values():
                for plugin in framework.plugins.reserve:
                    plugin.pod_left(known, known.node_name)
            self.queue.move_all(Happening(ASSIGNED_POD_DELETE, known), now_ns)
        elif nominated or pod.nominated_node_name:
            node_name = nominated or pod.nominated_node_name
            self._left_place(attrs.evolve(pod, nominated_node_name=node_name), now_ns)
        return None

    def node_changed(self, old: Object | None, new: Object | None, now_ns: int) -> None:
        """Process a new, changed or deleted node."""
        before = None if old is None else NodeFacts.of(old)
        if new is None:
            if before is not None:
                self.cache.remove_node(before.name)
                self.queue.move_all(Happening(NODE_DELETE, before), now_ns)
            return
        after = NodeFacts.of(new)
        self.cache.update_node(after)
        if before is None:
            self.queue.move_all(Happening(NODE_ADD, None, after), now_ns)
            return
        for event in changes_of_node(before, after):
            self.queue.move_all(Happening(event, before, after), now_ns)

    def object_changed(
        self, kind: str, old: Object | None, new: Object | None, now_ns: int | None = None
    ) -> None:
        """Process a new, changed or deleted object of one of `ClusterView.KINDS`.

        Args:
            old: None if the object is new.
            new: None if the object was deleted.
            now_ns: the time; by default that of the last attempt.
        """
        if new is not None:
            self.view.put(kind, new)
        elif old is not None:
            self.view.remove(kind, old)
        if kind in {"PodGroup", COMPOSITE}:
            self.groups.group_changed(kind, old, new)
        event = change_of_object(kind, old, new)
        if event is not None:
            self.queue.move_all(
                Happening(event, old, new), self._latest_ns if now_ns is None else now_ns
            )

    # -- attempts --------------------------------------------------------------------------

    def schedule_one(self, now_ns: int) -> SchedulingAttempt | None:
        """Schedule the next pod; return None if none is ready."""
        self._latest_ns = now_ns
        if self.extended is None:
            return self.cycles.run(now_ns)
        steps = self.steps(now_ns)
        answer: Any = None
        while True:
            try:
                question = steps.send(answer)
            except StopIteration as end:
                attempt: SchedulingAttempt | None = end.value
                return attempt
            try:
                answer = self._ask_extender(question)
            except ExtenderFailed as failure:
                answer = failure

    def _ask_extender(self, question: ExtenderRequest) -> Any:
        if self._ask is None:
            raise ExtenderFailed(f"extender {question.extender.url_prefix}: give the core `ask`")
        return self._ask(question)

    def steps(self, now_ns: int) -> Generator[ExtenderRequest, Any, SchedulingAttempt | None]:
        """Schedule the next pod, and yield the requests to extenders; see `ScheduleOne.steps`."""
        self._latest_ns = now_ns
        return self.cycles.steps(now_ns)

    def preemption_failed(self, uid: str, now_ns: int) -> None:
        """Record that victims could not be evicted; the pod that needs the room is retried."""
        for framework in self.frameworks.values():
            for plugin in framework.plugins.post_filter:
                plugin.post_filter_failed(uid)
        # Without a back-off the pod would be tried and refused again at once, for ever.
        self.queue.back_off(uid, now_ns)

    def score_warnings(self) -> list[Notice]:
        """Return a warning for each user's plugin that has only given equal scores so far."""
        built_in = default_registry()
        return [
            Notice(
                "figures-distorted",
                f"{name} never preferred one node to another: if it should, check its names of "
                "resources, and that its scores are integers from 0 to 100",
                topic=f"equal-scores-of-{name}",
            )
            for framework in self.frameworks.values()
            for name, differed in framework.plugins.scores_differed.items()
            if not differed and name not in built_in
        ]

    def next_wake_ns(self) -> int | None:
        """Return the time of the next scheduled action, without further changes; None for none."""
        times = (self.queue.next_flush_ns(), self.cycles.waiting.next_expiry_ns())
        return min((time for time in times if time is not None), default=None)


def _is_nominated(pod: Object) -> bool:
    return not pod["spec"].get("nodeName") and bool(field(pod, "status", "nominatedNodeName"))


def _ignoring(profile: Profile, resources: Sequence[str]) -> Profile:
    """Return a profile whose plugins ignore the resources that extenders manage."""
    if not resources:
        return profile
    args = profile.plugin_args.get("NodeResourcesFit") or {}
    # As in upstream's ``buildExtenders``, they replace those of the profile.
    fit = {"NodeResourcesFit": {**args, "ignoredResources": list(resources)}}
    return attrs.evolve(profile, plugin_args={**profile.plugin_args, **fit})
