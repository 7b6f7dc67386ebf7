"""Runs a scenario on a live cluster.

Source: as `kactors.scenario.runner.run`, whose phases, goals and oracles these are.
"""

from collections.abc import Callable
from functools import partial
from math import inf
from pathlib import Path
from typing import Any, Final

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.actors.live_world import LiveWorld
from kactors.api.objects import Object, deep_copy, field
from kactors.api.pods import all_containers
from kactors.api.registry import REGISTRY
from kactors.client.config import ClientConfig
from kactors.client.informer import SharedInformerFactory
from kactors.cluster.addresses import apiservers
from kactors.cluster.live import identities
from kactors.cluster.live.cri.images import busybox_image
from kactors.cluster.live.cri.user_archives import add_archives
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.errors import LiveClusterError
from kactors.cluster.live.events import ClusterEvent, ProcessEnded, Ready, Seen
from kactors.cluster.live.supervisor import Supervisor, Wanted, supervisor
from kactors.cluster.live.transports import transport_of
from kactors.errors import ungrouped
from kactors.evidence.acceptance import NOTHING_ACCEPTED, Acceptance
from kactors.images import Images, load_images
from kactors.images.names import full_reference
from kactors.node.runtime.behaviour import behaviour_of
from kactors.scenario.live.cluster import LiveCluster
from kactors.scenario.live.forms import live_scenario, manifests_of, named_resources
from kactors.scenario.live.target import ClusterTarget
from kactors.scenario.omissions import notice_of
from kactors.scenario.oracle import Oracle
from kactors.scenario.oracles.endpoints import EndpointsMatch
from kactors.scenario.oracles.identity import OneIdentity
from kactors.scenario.oracles.jobs import JobCompletions
from kactors.scenario.oracles.linearizability import Linearizability
from kactors.scenario.oracles.over_commit import OverCommit
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run import resume
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.steps import Apply, SetImage
from kactors.scenario.token import token_for

#: The oracles that need no look into components; the others are named as left out.
ORACLES: Final[tuple[type[Oracle], ...]] = (
    Linearizability,
    OverCommit,
    OneIdentity,
    JobCompletions,
    EndpointsMatch,
)
_LEFT_OUT: Final = tuple(
    f"the oracle of {name}: it inspects the internals of components"
    for name in ("store agreement", "watch caches", "informers", "garbage collection")
)
_CLIENT: Final = "client-15"


@attrs.frozen(kw_only=True)
class LiveOptions:
    """Options of a run in real time.

    Attributes:
        data: the directory of the cluster, which is created for the run.
        runtime: ``containerd`` for real containers, and hosts with networks of their own.
        keep_going: go on after the first violation.
        progress: called now and then with how far the run is; returns whether to end it.
        without: called before the run begins with each thing that has no live form.
    """

    data: Path
    runtime: str = ""
    keep_going: bool = False
    acceptance: Acceptance = NOTHING_ACCEPTED
    progress: Callable[[str], bool] = lambda _: False
    without: Callable[[str], None] = lambda _: None


class LiveEnvironment(RunEnvironment):
    """The environment of a run on a live cluster."""

    def __init__(
        self,
        scenario: Scenario,
        seed: int,
        cluster: LiveCluster,
        target: ClusterTarget,
        options: LiveOptions,
    ) -> None:
        like_simulated: Any = cluster
        super().__init__(
            scenario,
            seed,
            like_simulated,
            like_simulated.truth,
            ORACLES,
            keep_going=options.keep_going,
            acceptance=options.acceptance,
            each_second=lambda _: options.progress(self.progress),
        )
        self._target = target

    @property
    def progress(self) -> str:
        """The progress of the run as text."""
        return super().progress.replace("virtual s", "s")

    @property
    def workload(self) -> tuple[Object, ...]:
        """The workload, without a default StorageClass, which the cluster has."""
        return self.scenario.workload

    def target(self) -> ClusterTarget:
        """Return the cluster as the target of faults."""
        return self._target


def run_live(scenario: Scenario, seed: int, options: LiveOptions) -> Outcome:
    """Run a scenario on a new live cluster; return its outcome.

    Raises:
        ContradictingSettings, InvalidTopology, InvalidScenario: the scenario is impossible on this
            cluster.
        LiveClusterError, OSError: this machine cannot run the cluster.
    """
    real = bool(options.runtime)
    whole = scenario.drawn(seed)
    scenario, left_out = live_scenario(whole, containers=real)
    for part in (*left_out, *_LEFT_OUT):
        options.without(part)
    warnings = [
        notice_of(
            part, f"left out of the live run: {part}; to test it, run without --live", of="live-run"
        )
        for part in left_out
    ]
    topology = scenario.topology
    wanted = Wanted(
        masters=topology.masters,
        nodes=topology.nodes,
        knobs=dict(topology.knobs),
        without=topology.without,
        ip_families=topology.ip_families,
        runtime=options.runtime,
        kubernetes=topology.kubernetes,
        capacity=dict(topology.pools[0].capacity) if real and topology.pools else {},
    )
    data = DataDirectory(options.data)
    if real:
        write_images(data.images, scenario)
        scenario = _with_real_containers(scenario, load_images(scenario.images))
    run = _Run(scenario, seed, options, data)
    with supervisor(data, wanted, run.note, faults=True) as cluster:
        outcome = run.start(cluster)
    # A run that has left out all faults, or all goals, has tested nothing.
    coverage = attrs.evolve(
        outcome.coverage,
        faults_listed=max(outcome.coverage.faults_listed, len(whole.plan)),
        goals_listed=len(whole.goals),
    )
    replay = str(token_for(whole, seed))  # a replay is simulated, and leaves nothing out
    return attrs.evolve(outcome, coverage=coverage, replay=replay).with_warnings(warnings)


@attrs.define(eq=False)
class _Run:
    """One run."""

    _scenario: Scenario
    _seed: int
    _options: LiveOptions
    _data: DataDirectory
    _seen: Seen = attrs.field(factory=Seen)
    _ready: trio.Event = attrs.field(factory=trio.Event)
    _cluster: LiveCluster | None = None

    def note(self, event: ClusterEvent) -> None:
        """Process an event of the supervisor."""
        if isinstance(event, Seen):
            self._seen = event
            if self._cluster is not None:
                self._cluster.observer.seen = event
        elif isinstance(event, Ready):
            self._ready.set()
        elif isinstance(event, ProcessEnded):
            self._options.progress(f"{event.process}: {event.why}")

    def start(self, cluster: Supervisor) -> Outcome:
        """Run the scenario, and raise a single exception without its group."""
        try:
            return trio.run(self.all, cluster)
        except BaseExceptionGroup as group:
            raise ungrouped(group) from None

    async def all(self, cluster: Supervisor) -> Outcome:
        """Start the cluster, run the scenario, and stop the cluster.

        Raises:
            LiveClusterError: the cluster does not come up in time.
        """
        over, outcome = trio.Event(), None

        async def until() -> str:
            await over.wait()
            return "the scenario is over"

        async with trio.open_nursery() as nursery:
            nursery.start_soon(cluster.run, until)
            try:
                with trio.move_on_after(self._scenario.come_up_s):
                    await self._ready.wait()
                if self._ready.is_set():
                    outcome = await self._work(cluster)
            finally:
                over.set()
        if outcome is None:
            seen = self._seen
            raise LiveClusterError(
                f"the cluster did not come up in {self._scenario.come_up_s:g} s: "
                f"{len(seen.apiservers)} apiservers serve, {len(seen.nodes)} nodes are ready; "
                "give the scenario more come_up_s, or run it on a less busy machine"
            )
        return outcome

    async def _work(self, supervisor: Supervisor) -> Outcome:
        """Run the scenario against the live cluster, and return its outcome."""
        settings, scenario = self._data.settings(), self._scenario
        token = identities.admin_token(self._data.pki)
        config = ClientConfig(replicas=apiservers(settings.topology), token=token)
        async with LiveWorld() as world, trio.open_nursery() as nursery:
            transport = transport_of(self._data, settings, _CLIENT, to_nodes=True)
            outside = world.add_host(_CLIENT, transport)
            cluster = self._cluster = LiveCluster(
                scenario.topology, supervisor.hosts, outside, config, nursery, self._seed
            )
            cluster.observer.seen = self._seen
            target = ClusterTarget(cluster, nursery)
            outcome = await run_on(cluster, target, scenario, self._seed, self._options)
            nursery.cancel_scope.cancel()
        return outcome


async def run_on(
    cluster: LiveCluster, target: ClusterTarget, scenario: Scenario, seed: int, options: LiveOptions
) -> Outcome:
    """Run a scenario on an existing live cluster; return its outcome.

    Args:
        target: the cluster as the target of faults.
        scenario: the part of the scenario that is possible on a live cluster.
    """
    environment = LiveEnvironment(scenario, seed, cluster, target, options)
    start: Any = cluster.host.spawn
    informers = SharedInformerFactory(cluster.client(), start)
    await cluster.truth.follow(informers, named_resources(scenario))

    def course() -> Outcome:
        environment.come_up()
        return resume(environment, scenario, seed)

    try:
        outcome = await trio.to_thread.run_sync(course)
        return attrs.evolve(outcome, virtual_s=outcome.wall_s)
    finally:
        for traffic in environment.traffic.values():
            traffic.stop()


def _with_real_containers(scenario: Scenario, images: Images) -> Scenario:
    convert = partial(as_real, given=images)
    script = [
        attrs.evolve(step, manifests=tuple(map(convert, step.manifests)))
        if isinstance(step, Apply)
        else step
        for step in scenario.script
    ]
    return attrs.evolve(
        scenario, workload=tuple(map(convert, scenario.workload)), script=tuple(script)
    )


#: Serves its host's name at the ports that scenarios use, until it is asked to end.
_SERVE: Final = """#!/bin/sh
trap 'exit 0' TERM
mkdir -p /tmp/page; hostname > /tmp/page/index.html
httpd -p 80 -h /tmp/page; httpd -p 8080 -h /tmp/page
while :; do sleep 1000 & wait $!; done
"""


def _pod_of(obj: Object) -> Object:
    """Return a pod, or the pod template of a built-in workload; otherwise an empty object."""
    if REGISTRY.find_kind(obj.get("apiVersion", ""), obj.get("kind", "")) is None:
        return {}
    holder = field(obj, "spec", "jobTemplate", default=obj)
    return obj if obj["kind"] == "Pod" else field(holder, "spec", "template", default={})


def as_real(obj: Object, given: Images | None = None) -> Object:
    """Return an object whose containers end like simulated ones, unless their image is given."""
    converted: Object = deep_copy(obj)
    pod = _pod_of(converted)
    for container in all_containers(pod):
        is_init = container not in pod["spec"]["containers"] and "restartPolicy" not in container
        behaviour = behaviour_of(pod, container["name"], init=is_init)
        # All pods of a template get the same command, so nothing can be drawn for each.
        seconds, code = behaviour.run_seconds.values[0], min(behaviour.exit_code.values)
        if seconds < inf and (given is None or given.find(container["image"]) is None):
            container.setdefault("command", ["sh", "-c", f"sleep {seconds:g}; exit {code:.0f}"])
    return converted


def write_images(directory: Path, scenario: Scenario) -> None:
    """Write the archives of a scenario's images, and one with busybox for all other names."""
    if scenario.images and not scenario.image_paths:
        raise LiveClusterError("a live cluster takes no Image objects: give archives with --images")
    add_archives(directory, scenario.image_paths)
    supplied = load_images(scenario.images)
    pods = map(_pod_of, manifests_of(scenario))
    used = [container["image"] for pod in pods for container in all_containers(pod)]
    used += [step.image for step in scenario.script if isinstance(step, SetImage)]
    others = (name for name in used if supplied.find(name) is None)
    if names := list(dict.fromkeys(map(full_reference, others))):
        script = directory / "serve"
        script.write_text(_SERVE, "ascii")
        script.chmod(0o755)
        busybox_image(directory / "scenario.tar", names, ["/bin/serve"], {"bin/serve": script})
