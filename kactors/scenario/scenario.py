"""The scenario: a cluster, the events of its run, and its goals, as one value."""

import os
from collections.abc import Collection, Iterable
from itertools import pairwise
from typing import TYPE_CHECKING, Any, Final, Literal

import attrs

from kactors.api.objects import Object
from kactors.api.redaction import redacted
from kactors.cluster.custom_components import (
    CustomPlugin,
    CustomProgram,
    custom_plugins,
    custom_programs,
)
from kactors.cluster.custom_controllers import (
    CustomController,
    controller_hosts,
    custom_controllers,
)
from kactors.cluster.simulated import ADMIN_HOST
from kactors.cluster.topology import Topology
from kactors.faults.checks import as_call
from kactors.faults.errors import InvalidFaultError, UnknownHostError
from kactors.faults.network_fault import NetworkFault
from kactors.faults.plan import FaultPlan
from kactors.interpreter import classes
from kactors.runtime.sim.timing import TIMINGS, TimingName
from kactors.scenario.application_clients import Clients
from kactors.scenario.assertions.goals import Goal
from kactors.scenario.behaviour_checks import check_behaviours
from kactors.scenario.clients import ApiClients, Calls
from kactors.scenario.detail import at_needed_detail, with_drawn_knobs
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.load.kinds import Listers, Load, Watchers, Writers
from kactors.scenario.places import Places
from kactors.scenario.script.etcd_steps import AnyStep
from kactors.scenario.script.steps import Apply, object_tuple, step_text
from kactors.scenario.size_limits import check_sizes
from kactors.scenario.storms.storm import Storm, controller_faults
from kactors.scenario.targets import LEADERS, POD, Targets
from kactors.scenario.zones import (
    can_grow,
    condition_of_hosts,
    for_each_host,
    initial_plan,
    names_nodes_of,
    zones_of,
)

if TYPE_CHECKING:
    from kactors.images import Image
    from kactors.scenario.runner.outcome import Outcome
    from kactors.scenario.storms.outages import Moment

__all__ = ["POD", "ROLES", "Budget", "Core", "Scenario"]

Budget = Literal["recoverable", "beyond"]
"""Faults stay within what the design promises to survive, or may go beyond it."""

Core = Literal["everything", "random"]
"""The hosts that are healed in the end: all, or a core that is drawn from the seed."""

#: Parts that faults may be aimed at, whichever host plays them.
ROLES: Final = tuple(LEADERS)
#: The seeds whose timing is ideal by default: those that people give to a single run.
IDEAL_SEEDS: Final = range(10)


def _clients_tuple(clients: Iterable[Clients]) -> tuple[Clients, ...]:
    return (clients,) if isinstance(clients, Clients) else tuple(clients)


def _image_tuple(images: Any) -> "tuple[str | Image, ...]":
    is_single = isinstance(images, str | os.PathLike) or not isinstance(images, Iterable)
    return tuple(map(_path_or_image, (images,) if is_single else images))


def _path_or_image(source: object) -> "str | Image":
    if isinstance(source, str | bytes | os.PathLike):
        return os.fsdecode(source)
    from kactors.images import Image

    if not isinstance(source, Image):
        raise InvalidScenario(
            f"images has {source!r}: give paths of archives or folders, such as ('images.tar',), "
            "or Image objects"
        )
    return source


def _load_tuple(loads: Iterable[Load]) -> tuple[Load, ...]:
    return (loads,) if isinstance(loads, Load) else tuple(loads)


def _seed_pairs(pairs: Iterable[Iterable[int]]) -> tuple[tuple[int, int], ...]:
    try:
        return tuple((int(at_s), int(seed)) for at_s, seed in pairs)
    except (TypeError, ValueError):
        raise InvalidScenario(
            f"later_seeds is {pairs!r}: give pairs of a second and a seed, such as ((12, 7),)"
        ) from None


def _moment(step: AnyStep, nodes: Collection[str]) -> "Moment":
    """Convert a step to a target for outages, with its node if it has one."""
    from kactors.scenario.storms.outages import Moment

    named = (getattr(step, "node", ""), getattr(step, "name", ""))
    return Moment(step.at_s, next((name for name in named if name in nodes), ""))


def _require_positive(instance: object, attribute: "attrs.Attribute[float]", value: float) -> None:
    del instance
    if not value > 0:
        raise InvalidScenario(f"{attribute.name} is {value!r}: give a positive number of seconds")


def _choice_validator(*choices: str) -> Any:
    def validate_field(instance: object, attribute: "attrs.Attribute[str]", value: object) -> None:
        del instance
        if value not in choices:
            raise InvalidScenario(
                f"{attribute.name} is {value!r}: give one of {', '.join(map(repr, choices))}",
                literal=str(value),
            )

    return validate_field


@classes.frozen(kw_only=True, repr=False)
class Scenario:
    """A scenario: a cluster, the events of its run, and the goals that must hold.

    A run has four phases. First the cluster boots with its workload. From scenario time 0, faults
    are injected and the script runs. At ``chaos_s`` the faults end. Finally, the healed part of the
    cluster must converge. All times are seconds of scenario time.

    Attributes:
        name: the name in reports; usually that of its file, with dashes.
        topology: the nodes, zones and settings of the cluster.
        workload: objects that are created, and become ready, before time 0.
        setup: objects that are applied in order when the workload has settled, such as the
            resources of an operator that has to run first.
        setup_s: the minimum time between applying ``setup`` and time 0.
        script: the actions of an administrator during the run, such as `Scale` or `Drain`.
        faults: a `FaultPlan`, or a `Storm`, which derives random faults and settings from the seed.
        goals: the assertions, each an `Always` or an `Eventually`.
        calls: programs that call Services from time 0 on.
        clients: Python functions that use the application from time 0 on; see `Clients`.
        api_clients: clients that read and write through the apiservers from time 0 on.
        load: groups of identical clients that put load on the apiservers: `Listers`, `Watchers` and
            `Writers`.
        controllers: custom controllers, each a subclass of `kactors.client.Controller` or a
            `CustomController`. They run on their own hosts, which faults can target by name.
        plugins: custom scheduler plugins, each a plugin class or a `CustomPlugin`.
        programs: asyncio programs such as operators, each a command line, a function or a
            `CustomProgram`. They run on their own hosts, which faults can target by name.
        images: paths of image archives or folders, relative to the working directory, or `Image`
            objects. Containers of these images are the real programs; ``--images`` replaces them.
        come_up_s: how long the cluster and its workload may take to become ready.
        chaos_s: the time at which the faults end.
        converge_s: how long the healed part of the cluster may take to settle afterwards.
        budget: ``recoverable`` if the cluster must recover from the faults; ``beyond`` if it need
            not, so that only safety is checked, and not liveness.
        core: the part of the cluster that is healed when the faults end: ``everything``, or a
            ``random`` quorum with some nodes.
        timing: the races that the seed explores: ``ideal``, ``varied``, ``stalls`` or
            ``overloaded``. By default the seeds 0 to 9 are ideal, and all others have stalls.
        later_seeds: pairs of a time in whole seconds and a seed. From that time on, the seed
            replaces the previous one, including for the later faults of a storm.
        is_drawn: whether a storm has drawn the faults; `drawn` sets it.
        exact_because: why the run is exact although ``fast`` was asked for; `drawn` sets it.
        replaced_zones: the zones that steps, calls or goals have named in a cluster that can grow;
            `drawn` sets it when it replaces them by their initial nodes.
        places: the files and lines of its parts; it is set when a file is loaded.

    Raises:
        InvalidScenario: the scenario is contradictory or too large, or names an unknown host.
    """

    name: str
    topology: Topology = attrs.field(factory=Topology)
    workload: tuple[Object, ...] = attrs.field(default=(), converter=object_tuple)
    setup: tuple[Object, ...] = attrs.field(default=(), converter=object_tuple)
    setup_s: float = attrs.field(default=1.0, validator=_require_positive)
    script: tuple[AnyStep, ...] = attrs.field(default=(), converter=tuple[AnyStep, ...])
    faults: FaultPlan | Storm = attrs.field(factory=FaultPlan)
    goals: tuple[Goal, ...] = attrs.field(default=(), converter=tuple[Goal, ...])
    calls: tuple[Calls, ...] = attrs.field(default=(), converter=tuple[Calls, ...])
    clients: tuple[Clients, ...] = attrs.field(default=(), converter=_clients_tuple)
    api_clients: ApiClients = attrs.field(factory=lambda: ApiClients(0))
    load: tuple[Load, ...] = attrs.field(default=(), converter=_load_tuple)
    controllers: tuple[CustomController, ...] = attrs.field(
        default=(), converter=custom_controllers
    )
    plugins: tuple[CustomPlugin, ...] = attrs.field(default=(), converter=custom_plugins)
    programs: tuple[CustomProgram, ...] = attrs.field(default=(), converter=custom_programs)
    images: "tuple[str | Image, ...]" = attrs.field(default=(), converter=_image_tuple)
    come_up_s: float = attrs.field(default=300.0, validator=_require_positive)
    chaos_s: float = attrs.field(default=120.0, validator=_require_positive)
    converge_s: float = attrs.field(default=180.0, validator=_require_positive)
    budget: Budget = attrs.field(
        default="recoverable", validator=_choice_validator("recoverable", "beyond")
    )
    core: Core = attrs.field(
        default="everything", validator=_choice_validator("everything", "random")
    )
    timing: TimingName | None = attrs.field(
        default=None, validator=attrs.validators.optional(_choice_validator(*TIMINGS))
    )
    later_seeds: tuple[tuple[int, int], ...] = attrs.field(
        default=(), converter=_seed_pairs, repr=False
    )
    is_drawn: bool = attrs.field(default=False, repr=False, eq=False)
    exact_because: str = attrs.field(default="", repr=False, eq=False)
    replaced_zones: tuple[str, ...] = attrs.field(default=(), repr=False, eq=False)
    places: Places = attrs.field(factory=Places, repr=False, eq=False)

    def __attrs_post_init__(self) -> None:
        self._check_kinds()
        objects = self.objects
        check_sizes(self, objects)
        self._check_names()
        self._check_controllers()
        self._check_clients()
        targets = Targets(self)
        script = tuple(map(targets.step, self.script))
        check_behaviours(objects, script)
        if isinstance(self.faults, FaultPlan):
            self._check_plan(targets.plan(self.faults))
        for goal in self.goals:
            targets.goal(goal)
        self._check_later_seeds()
        for step in script:
            if step.at_s > self.chaos_s:
                raise InvalidScenario(
                    f"{step_text(step)} begins after chaos has ended, at {self.chaos_s:g} s: "
                    "start it earlier, or give a longer chaos_s"
                )

    def __repr__(self) -> str:
        return as_call(self)

    @property
    def hosts(self) -> tuple[str, ...]:
        """The hosts that faults can affect."""
        own = (*controller_hosts(self.controllers), *(program.name for program in self.programs))
        return (*self.topology.master_names, *self.topology.node_names, *own)

    @property
    def objects(self) -> list[Object]:
        """The objects of the workload, of the setup, and of the steps that apply some."""
        applied = (obj for step in self.script if isinstance(step, Apply) for obj in step.manifests)
        return [*self.workload, *self.setup, *applied]

    @property
    def image_paths(self) -> tuple[str, ...]:
        """The images as ``--images`` takes them; empty if only the scenario's file has some."""
        paths = tuple(image for image in self.images if isinstance(image, str))
        return paths if len(paths) == len(self.images) else ()

    def run(
        self,
        seed: int = 0,
        *,
        keep_going: bool = False,
        reference: bool = False,
    ) -> "Outcome":
        """Run the scenario in virtual time; return the result.

        Args:
            seed: the seed of the simulation.
            keep_going: whether to continue after the first violation, to see if the cluster
                recovers.
            reference: whether to compare the end state with that of the run without faults.

        Raises:
            InvalidTopology, InvalidScenario: the scenario asks for what cannot be.
            GoalRaised: a goal's predicate raised.
        """
        from kactors.scenario.runner.run import Options, run

        return run(self, seed, Options(keep_going=keep_going, reference=reference))[0]

    @property
    def plan(self) -> FaultPlan:
        """The fault plan; for scenarios with a storm, only after `drawn`."""
        assert isinstance(self.faults, FaultPlan), "a scenario is run after its plan was drawn"
        return self.faults

    def drawn(self, seed: int) -> "Scenario":
        """Return the scenario as it is run with a seed.

        It has hosts instead of zones, a timing, and the faults and knobs that its storm draws. It
        is at the level of detail ``exact`` if ``fast`` cannot express a part of it.
        """
        if self.timing is None and seed not in IDEAL_SEEDS:
            return attrs.evolve(self, timing="stalls").drawn(seed)
        if changes := self._full_targets() or self._zones_as_hosts():
            return attrs.evolve(self, **changes).drawn(seed)
        if isinstance(self.faults, FaultPlan):
            return at_needed_detail(self)
        unlimited = self.budget == "beyond"
        drawn = self.faults.draw(
            seed,
            self.name,
            self.topology,
            self.chaos_s,
            unlimited=unlimited,
            later_seeds=self.later_seeds,
            moments=[_moment(step, self.topology.node_names) for step in self.script],
        )
        topology = attrs.evolve(self.topology, knobs=dict(drawn.knobs))
        own = controller_faults(self.faults, seed, self.name, self.controllers, self.chaos_s)
        scenario = attrs.evolve(self, faults=drawn.plan + own, topology=topology, is_drawn=True)
        return at_needed_detail(with_drawn_knobs(scenario, self.topology))

    def as_saved(self, seed: int) -> "Scenario":
        """Return the scenario of a saved run, which was ideal unless it names another timing."""
        return self if self.timing or seed in IDEAL_SEEDS else attrs.evolve(self, timing="ideal")

    def _full_targets(self) -> dict[str, Any]:
        """Return the fields that have short forms of targets, with the full ones instead."""
        targets = Targets(self)
        fields: dict[str, Any] = {
            "script": tuple(map(targets.step, self.script)),
            "goals": tuple(map(targets.goal, self.goals)),
            "calls": targets.calls,
        }
        if isinstance(self.faults, FaultPlan):
            fields["faults"] = targets.plan(self.faults)
        return {name: value for name, value in fields.items() if value != getattr(self, name)}

    def _zones_as_hosts(self) -> dict[str, Any]:
        """Return the fields that name zones, with the hosts of these instead."""
        topology = self.topology
        nodes = zones_of(topology, topology.node_names)
        masters = zones_of(topology, topology.master_names)
        fields: dict[str, Any] = {
            name: tuple(part for value in values for part in for_each_host(value, nodes, masters))
            for name, values in (("script", self.script), ("calls", self.calls))
        }
        fields["goals"] = tuple(
            attrs.evolve(goal, predicate=condition_of_hosts(goal.predicate, nodes))
            for goal in self.goals
        )
        if can_grow(topology):  # then the hosts of a zone are known only when its fault begins
            named = tuple(zone for zone in nodes if names_nodes_of(self, {zone: nodes[zone]}))
            fields["replaced_zones"] = named or self.replaced_zones
        elif isinstance(self.faults, FaultPlan):
            fields["faults"] = initial_plan(self)
        return {name: value for name, value in fields.items() if value != getattr(self, name)}

    def _check_kinds(self) -> None:
        kinds: tuple[tuple[str, Any, Any, str], ...] = (
            ("script", self.script, AnyStep, "steps, such as Scale('web', replicas=3, at_s=5)"),
            ("goals", self.goals, Goal, "goals: Always(...) and Eventually(...)"),
            ("workload", self.workload, dict, "objects, such as deployment('web', 3)"),
            ("setup", self.setup, dict, "objects, such as deployment('web', 3)"),
            ("calls", self.calls, Calls, "calls, such as Calls('web')"),
            ("clients", self.clients, Clients, "clients, such as Clients(my_function)"),
            ("load", self.load, (Listers, Watchers, Writers), "Listers, Watchers and Writers"),
        )
        for name, values, kind, remedy in kinds:
            for value in values:
                if not isinstance(value, kind):
                    is_step = isinstance(value, AnyStep)
                    shown = step_text(value) if is_step else repr(redacted(value))
                    raise InvalidScenario(f"{name} has {shown}: it must consist of {remedy}")
        if not isinstance(self.api_clients, ApiClients):
            raise InvalidScenario(
                f"api_clients is {self.api_clients!r}: give ApiClients, such as ApiClients(3)"
            )
        if not isinstance(self.faults, (FaultPlan, Storm)):
            raise InvalidScenario(f"faults is {self.faults!r}: give a FaultPlan or a Storm")

    def _check_later_seeds(self) -> None:
        times = [0, *(at_s for at_s, _ in self.later_seeds)]
        if self.later_seeds and (
            times[-1] >= self.chaos_s or any(earlier >= other for earlier, other in pairwise(times))
        ):
            raise InvalidScenario(
                f"later_seeds is {self.later_seeds!r}: give times in ascending order, above 0 and "
                f"before chaos ends, at {self.chaos_s:g} s"
            )

    def _check_names(self) -> None:
        for kind, values in (("goals", self.goals), ("loads", self.load)):
            names = [value.name for value in values]
            twice = next((name for name in names if names.count(name) > 1), None)
            if twice is not None:
                raise InvalidScenario(
                    f"two {kind} are named {twice!r}: give each a name of its own", literal=twice
                )

    def _check_controllers(self) -> None:
        taken = (*self.topology.master_names, *self.topology.node_names, ADMIN_HOST)
        own = (*controller_hosts(self.controllers), *(program.name for program in self.programs))
        for name in own:
            if own.count(name) > 1:
                raise InvalidScenario(
                    f"two controllers or programs would run on {name!r}: give one of them a "
                    "different name=",
                    literal=name,
                )
            if name in taken:
                raise InvalidScenario(
                    f"a controller would run on {name!r}, which is an existing host: give it a "
                    "different name=",
                    literal=name,
                )

    def _check_clients(self) -> None:
        names = [*self.hosts, *(host for clients in self.clients for host in clients.hosts)]
        for clients in self.clients:
            if names.count(clients.hosts[0]) > 1:
                raise InvalidScenario(
                    f"two hosts would be named {clients.hosts[0]!r}: give each function once, "
                    "with count=, or rename it",
                    literal=clients.name,
                )

    def _check_plan(self, plan: FaultPlan) -> None:
        for fault in plan:
            is_of_links = isinstance(fault, NetworkFault) or fault.kind == "Reset"
            if ADMIN_HOST in fault.hosts() and not is_of_links:
                raise InvalidScenario(
                    f"{fault!r}: {ADMIN_HOST!r} is outside of the cluster, and only its links can "
                    "fail: use a network fault, such as Isolate",
                    literal=ADMIN_HOST,
                )
        outside = {ADMIN_HOST}.intersection(plan.hosts())
        try:
            plan.of_hosts(zones_of(self.topology, self.hosts))  # which refuses empty zones
            plan.check(known := (*self.hosts, *self.topology.zones, *outside))
        except InvalidFaultError as problem:
            raise InvalidScenario(str(problem)) from problem
        except UnknownHostError as problem:
            unknown = [name for name in plan.hosts() if name not in (*known, *ROLES)]
            raise InvalidScenario(str(problem), literal="".join(unknown[:1])) from problem
        if self.budget == "beyond":
            return
        for fault in plan:
            if fault.forever:
                raise InvalidScenario(
                    f"{fault!r} never ends, and the budget is 'recoverable': give it an end, or "
                    "set budget='beyond', which checks only safety",
                    literal="forever",
                )
