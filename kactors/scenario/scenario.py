"""`Scenario`: the description of one chaos test, as an immutable value.

A scenario names a cluster (its *topology*), the objects that run in it (its *workload*), the
*faults* to inject, a *script* of *steps* that an administrator takes meanwhile, and the *goals*
that must hold. Users write one in Python or YAML. This module checks it when it is created, and
prepares it for a seed (`Scenario.drawn`); `kactors.scenario.runner.run` then runs it.

Terms:

* A *host* is a simulated machine: a control plane node (a *master*), a worker node, or the machine
  of a user's controller, program or client. The administrator works on `ADMIN_HOST`.
* A *target* is what a fault, step or goal applies to. Besides a host it can be a zone, or a *role*
  such as ``@leader``, which is looked up when the fault or step begins. Users may abbreviate
  targets; `Targets` checks and expands them.
* A *plan* is a fixed list of faults. A *storm* instead *draws* a random plan from the seed, along
  with extreme values for *knobs*, the settings of the cluster's components.
* The *timing* says which races the seed explores, from none (``ideal``) to tasks that are delayed
  at random (``stalls``).
* The *level of detail* is ``exact``, which simulates every message, or ``fast``, which does not.
"""

import os
from collections.abc import Callable, Collection, Iterable, Sequence
from itertools import pairwise
from typing import Any, Final, Literal

import attrs

from kactors.api.objects import Object
from kactors.api.redaction import redacted
from kactors.cluster.addresses import ADMIN_HOST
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
from kactors.cluster.topology import Topology
from kactors.evidence.notice import Notice
from kactors.faults.checks import as_call
from kactors.faults.errors import InvalidFaultError, UnknownHostError
from kactors.faults.fault import Fault
from kactors.faults.network_fault import NetworkFault
from kactors.faults.plan import FaultPlan
from kactors.interpreter import classes
from kactors.runtime.sim.timing import TIMINGS, TimingName
from kactors.scenario.application_clients import Clients
from kactors.scenario.assertions.goals import Goal
from kactors.scenario.clients import ApiClients, Calls
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.load.kinds import Listers, Load, Watchers, Writers
from kactors.scenario.places import Places
from kactors.scenario.script.etcd_steps import AnyStep
from kactors.scenario.script.steps import Apply, object_tuple, step_text
from kactors.scenario.size_limits import check_sizes
from kactors.scenario.storms.storm import Storm, controller_faults
from kactors.scenario.targets import LEADERS, POD, Targets
lazy from kactors.images import Image
lazy from kactors.scenario.behaviour_checks import check_behaviours
lazy from kactors.scenario.detail import at_needed_detail, with_drawn_knobs
lazy from kactors.scenario.runner.outcome import Outcome
lazy from kactors.scenario.runner.run import Options, run
lazy from kactors.scenario.storms.outages import Moment
lazy from kactors.scenario.zones import (
    can_grow,
    condition_of_hosts,
    for_each_host,
    names_nodes_of,
    zones_of,
)

__all__ = ["POD", "ROLES", "Budget", "Core", "Scenario"]

Budget = Literal["recoverable", "beyond"]
"""The severity of the faults: the cluster must recover from them, or they may be beyond that."""

Core = Literal["everything", "random"]
"""The hosts whose faults end at ``chaos_s``: all, or a random quorum of masters with some nodes."""

#: The roles that stand for the master on which a component is the leader, such as ``@scheduler``.
ROLES: Final = tuple(LEADERS)
#: The seeds whose timing is ``ideal`` by default. People choose such small seeds for a single run,
#: which should be easy to follow; a search through many seeds should explore races too.
IDEAL_SEEDS: Final = range(10)


# Converters and validators of the fields. Most converters accept one value in place of a tuple.


def _clients_tuple(clients: Iterable[Clients]) -> tuple[Clients, ...]:
    return (clients,) if isinstance(clients, Clients) else tuple(clients)


def _image_tuple(images: Any) -> "tuple[str | Image, ...]":
    is_single = isinstance(images, str | os.PathLike) or not isinstance(images, Iterable)
    if is_single:
        return (_path_or_image(images),)
    return tuple(map(_path_or_image, images))


def _path_or_image(source: object) -> "str | Image":
    if isinstance(source, str | bytes | os.PathLike):
        return os.fsdecode(source)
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
    except TypeError, ValueError:
        raise InvalidScenario(
            f"later_seeds is {pairs!r}: give pairs of a second and a seed, such as ((12, 7),)"
        ) from None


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


def _moment_of(step: AnyStep, nodes: Collection[str]) -> "Moment":
    """Return the time of a step and the node that it affects, so that a storm can aim at both."""
    # Steps such as `Drain` have a ``node``; steps on any object, such as `Delete`, have a ``name``.
    for field in ("node", "name"):
        name = getattr(step, field, "")
        if name in nodes:
            return Moment(step.at_s, name)
    return Moment(step.at_s)


def _first_duplicate(names: Sequence[str]) -> str | None:
    for name in names:
        if names.count(name) > 1:
            return name
    return None


@classes.frozen(kw_only=True, repr=False)
class Scenario:
    """A chaos test: a cluster, its workload, faults, steps, and the goals that must hold.

    A run has four phases. First the cluster boots with its workload. From scenario time 0, faults
    are injected and the script runs. At ``chaos_s`` the faults end. Finally, the healed part of the
    cluster must converge: settle, and stay so for ten seconds with every goal met. Scenario time is
    virtual, and all times are in seconds.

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
        calls: built-in clients that send requests to Services from time 0 on; see `Calls`.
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
        is_saved: whether it is from a replay file, whose faults a search may have drawn.
        exact_because: the reason for which the level of detail is ``exact`` although the topology
            asked for ``fast``; `drawn` sets it.
        replaced_zones: the zones that steps, calls or goals have named in a cluster with an
            autoscaler; `drawn` sets it when it replaces them by their initial nodes.
        fault_groups: the faults that stand for one that the user has written, such as those of the
            hosts of a zone. A group is tested if one of its faults has an effect.
        notices: those about its input, such as ignored files and fields; loading a file sets them.
        places: the files and lines that define its parts, for reports; loading a file sets it.

    Raises:
        InvalidScenario: the scenario is contradictory or too large, or names an unknown host.

    Example:
        >>> from kactors.scenario import Eventually, Ready, Scenario, Topology, deployment
        >>> scenario = Scenario(
        ...     name="one-pod",
        ...     topology=Topology.of(masters=1, nodes=1),
        ...     workload=[deployment("web", 1)],
        ...     goals=[Eventually("web is ready", Ready("web", 1), baseline=True)],
        ...     chaos_s=1,
        ... )
        >>> scenario.run(seed=1).verdict
        'held'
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
    # These record where the scenario came from. They are no part of its printed form or equality.
    is_drawn: bool = attrs.field(default=False, repr=False, eq=False)
    is_saved: bool = attrs.field(default=False, repr=False, eq=False)
    exact_because: str = attrs.field(default="", repr=False, eq=False)
    replaced_zones: tuple[str, ...] = attrs.field(default=(), repr=False, eq=False)
    fault_groups: tuple[tuple[Fault, ...], ...] = attrs.field(default=(), repr=False, eq=False)
    notices: tuple[Notice, ...] = attrs.field(default=(), repr=False, eq=False)
    places: Places = attrs.field(factory=Places, repr=False, eq=False)

    def __attrs_post_init__(self) -> None:
        self._check_types()
        objects = self.objects
        check_sizes(self, objects)
        self._check_names()
        self._check_controllers()
        self._check_clients()
        # Expanding a target raises an error if it is invalid. The results are not stored, so that
        # the scenario prints as it was written; `drawn` expands them again.
        targets = Targets(self)
        script = tuple(map(targets.step, self.script))
        check_behaviours(objects, script)  # the annotations that say how simulated pods behave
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
        """Return Python code that creates an equal scenario."""
        return as_call(self)

    @property
    def hosts(self) -> tuple[str, ...]:
        """The hosts that faults can affect."""
        return (*self.topology.master_names, *self.topology.node_names, *self._custom_hosts())

    def _custom_hosts(self) -> tuple[str, ...]:
        """Return the hosts that are added for the user's controllers and programs."""
        return (*controller_hosts(self.controllers), *(program.name for program in self.programs))

    @property
    def objects(self) -> list[Object]:
        """The objects of the workload, of the setup, and of the steps that apply some."""
        objects = [*self.workload, *self.setup]
        for step in self.script:
            if isinstance(step, Apply):
                objects.extend(step.manifests)
        return objects

    @property
    def image_paths(self) -> tuple[str, ...]:
        """The paths for ``--images``; empty if any image is an object, which has no path."""
        paths = tuple(image for image in self.images if isinstance(image, str))
        return paths if len(paths) == len(self.images) else ()

    def run(
        self,
        seed: int = 0,
        *,
        keep_going: bool = False,
        reference: bool = False,
    ) -> "Outcome":
        """Run the scenario in virtual time; return its outcome.

        The same scenario and seed always give the same run. A violated goal or invariant raises no
        exception, so assert that `Outcome.verdict` is ``"held"``. A cluster that does not come up
        within `come_up_s`, or does not converge, is a violation too. There is no limit in real
        time.

        Args:
            seed: the seed of the simulation.
            keep_going: whether to continue after the first violation, to see if the cluster
                recovers.
            reference: whether to compare the end state with that of the run without faults.

        Raises:
            InvalidTopology, InvalidScenario: the cluster or the scenario is contradictory.
            GoalRaised: the predicate of a goal has raised an exception, which ends the run.
        """
        outcome, _trace = run(self, seed, Options(keep_going=keep_going, reference=reference))
        return outcome

    @property
    def plan(self) -> FaultPlan:
        """The fault plan; for scenarios with a storm, only after `drawn`."""
        assert isinstance(self.faults, FaultPlan), "a scenario is run after its plan was drawn"
        return self.faults

    def drawn(self, seed: int) -> "Scenario":
        """Return the scenario as it is run with a seed.

        The result has expanded targets, hosts instead of zones, the seed's default timing, and the
        faults and knobs that its storm draws. Its level of detail is ``exact`` if ``fast`` cannot
        simulate a part of it.
        """
        # Each of the first three steps changes some fields and starts again. None has anything to
        # change the second time, so the recursion ends.
        if self.timing is None and seed not in IDEAL_SEEDS:
            return attrs.evolve(self, timing="stalls").drawn(seed)
        if changes := self._expanded_targets():
            return attrs.evolve(self, **changes).drawn(seed)
        if changes := self._zones_as_hosts():
            return attrs.evolve(self, **changes).drawn(seed)
        if isinstance(self.faults, FaultPlan):
            return at_needed_detail(self)
        return self._with_storm_drawn(self.faults, seed)

    def _with_storm_drawn(self, storm: Storm, seed: int) -> "Scenario":
        drawn = storm.draw(
            seed,
            self.name,
            self.topology,
            self.chaos_s,
            unlimited=self.budget == "beyond",
            later_seeds=self.later_seeds,
            moments=[_moment_of(step, self.topology.node_names) for step in self.script],
        )
        topology = attrs.evolve(self.topology, knobs=dict(drawn.knobs))
        # The storm knows only the topology's hosts, so those of custom controllers get a plan here.
        plan = drawn.plan + controller_faults(
            storm, seed, self.name, self.controllers, self.chaos_s
        )
        scenario = attrs.evolve(self, faults=plan, topology=topology, is_drawn=True)
        # `with_drawn_knobs` drops the drawn knobs that would be the only reason for ``exact``.
        return at_needed_detail(with_drawn_knobs(scenario, self.topology))

    def as_saved(self, seed: int) -> "Scenario":
        """Return the scenario with which to repeat a saved run that had this seed.

        A saved run that names no timing was ``ideal``, whatever its seed. The result says so, since
        `drawn` would otherwise add stalls for most seeds.
        """
        if self.timing or seed in IDEAL_SEEDS:
            return self
        return attrs.evolve(self, timing="ideal")

    def _changed(self, fields: dict[str, Any]) -> dict[str, Any]:
        """Return those of the given fields whose values differ from this scenario's."""
        return {name: value for name, value in fields.items() if value != getattr(self, name)}

    def _expanded_targets(self) -> dict[str, Any]:
        """Return new values for the fields that contain abbreviated targets."""
        targets = Targets(self)
        fields: dict[str, Any] = {
            "script": tuple(map(targets.step, self.script)),
            "goals": tuple(map(targets.goal, self.goals)),
            "calls": targets.calls,
        }
        if isinstance(self.faults, FaultPlan):
            fields |= self._expanded_faults(targets.plan)
        return self._changed(fields)

    def _zones_as_hosts(self) -> dict[str, Any]:
        """Return new values for the fields that name zones, with the zones' hosts instead."""
        topology = self.topology
        nodes_by_zone = zones_of(topology, topology.node_names)
        masters_by_zone = zones_of(topology, topology.master_names)

        def with_hosts(steps_or_calls: Iterable[Any]) -> tuple[Any, ...]:
            # A step that takes one host, such as a drain, becomes one step for each host.
            result: list[Any] = []
            for value in steps_or_calls:
                result.extend(for_each_host(value, nodes_by_zone, masters_by_zone))
            return tuple(result)

        fields: dict[str, Any] = {
            "script": with_hosts(self.script),
            "calls": with_hosts(self.calls),
            "goals": tuple(
                attrs.evolve(goal, predicate=condition_of_hosts(goal.predicate, nodes_by_zone))
                for goal in self.goals
            ),
        }
        if can_grow(topology):
            # An autoscaler may add nodes, so faults keep their zones until they begin. The fields
            # above get only the initial nodes, and ``replaced_zones`` records that.
            named_zones = tuple(
                zone for zone, nodes in nodes_by_zone.items() if names_nodes_of(self, {zone: nodes})
            )
            if named_zones:  # none are left when `drawn` comes here the second time
                fields["replaced_zones"] = named_zones
        elif isinstance(self.faults, FaultPlan):
            zones = zones_of(topology, self.hosts)
            fields |= self._expanded_faults(lambda plan: plan.of_hosts(zones))
        return self._changed(fields)

    def _expanded_faults(self, expand: Callable[[FaultPlan], FaultPlan]) -> dict[str, Any]:
        """Return the plan and its groups after a change that may turn one fault into several."""
        plan = expand(self.plan)
        if plan == self.plan:
            return {}
        grouped = {fault for group in self.fault_groups for fault in group}
        single = ((fault,) for fault in self.plan if fault not in grouped)
        groups = (expand(FaultPlan(group)).faults for group in (*self.fault_groups, *single))
        return {"faults": plan, "fault_groups": tuple(group for group in groups if group[1:])}

    # The checks below raise `InvalidScenario`. Its ``literal`` is the offending text, by which the
    # error message finds the line in the user's file.

    def _check_types(self) -> None:
        def require(name: str, item_type: Any, remedy: str) -> None:
            for item in getattr(self, name):
                if not isinstance(item, item_type):
                    # The item may be a Secret, whose data must not appear in the message.
                    shown = step_text(item) if isinstance(item, AnyStep) else repr(redacted(item))
                    raise InvalidScenario(f"{name} has {shown}: it must consist of {remedy}")

        require("script", AnyStep, "steps, such as Scale('web', replicas=3, at_s=5)")
        require("goals", Goal, "goals: Always(...) and Eventually(...)")
        require("workload", dict, "objects, such as deployment('web', 3)")
        require("setup", dict, "objects, such as deployment('web', 3)")
        require("calls", Calls, "calls, such as Calls('web')")
        require("clients", Clients, "clients, such as Clients(my_function)")
        require("load", (Listers, Watchers, Writers), "Listers, Watchers and Writers")
        if not isinstance(self.api_clients, ApiClients):
            raise InvalidScenario(
                f"api_clients is {self.api_clients!r}: give ApiClients, such as ApiClients(3)"
            )
        if not isinstance(self.faults, (FaultPlan, Storm)):
            raise InvalidScenario(f"faults is {self.faults!r}: give a FaultPlan or a Storm")

    def _check_later_seeds(self) -> None:
        times = [0, *(at_s for at_s, _seed in self.later_seeds), self.chaos_s]
        if any(earlier >= later for earlier, later in pairwise(times)):
            raise InvalidScenario(
                f"later_seeds is {self.later_seeds!r}: give times in ascending order, above 0 and "
                f"before chaos ends, at {self.chaos_s:g} s"
            )

    def _check_names(self) -> None:
        for kind, values in (("goals", self.goals), ("loads", self.load)):
            name = _first_duplicate([value.name for value in values])
            if name is not None:
                raise InvalidScenario(
                    f"two {kind} are named {name!r}: give each a name of its own", literal=name
                )

    def _check_controllers(self) -> None:
        taken = (*self.topology.master_names, *self.topology.node_names, ADMIN_HOST)
        custom_hosts = self._custom_hosts()
        for name in custom_hosts:
            if custom_hosts.count(name) > 1:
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
        names = list(self.hosts)
        for clients in self.clients:
            names.extend(clients.hosts)
        # The hosts of one `Clients` are numbered after its name, so checking the first is enough.
        for clients in self.clients:
            if names.count(clients.hosts[0]) > 1:
                raise InvalidScenario(
                    f"two hosts would be named {clients.hosts[0]!r}: give each function once, "
                    "with count=, or rename it",
                    literal=clients.name,
                )

    def _check_plan(self, plan: FaultPlan) -> None:
        for fault in plan:
            # `Reset` breaks connections, but is not a `NetworkFault`.
            affects_links = isinstance(fault, NetworkFault) or fault.kind == "Reset"
            if ADMIN_HOST in fault.hosts() and not affects_links:
                raise InvalidScenario(
                    f"{fault!r}: {ADMIN_HOST!r} is outside of the cluster, and only its links can "
                    "fail: use a network fault, such as Isolate",
                    literal=ADMIN_HOST,
                )
        known = [*self.hosts, *self.topology.zones]
        if ADMIN_HOST in plan.hosts():  # otherwise an error should not suggest it
            known.append(ADMIN_HOST)
        try:
            plan.of_hosts(zones_of(self.topology, self.hosts))  # raises for a zone without hosts
            plan.check(known)
        except InvalidFaultError as problem:
            raise InvalidScenario(str(problem)) from problem
        except UnknownHostError as problem:
            unknown = [name for name in plan.hosts() if name not in (*known, *ROLES)]
            literal = unknown[0] if unknown else ""
            raise InvalidScenario(str(problem), literal=literal) from problem
        if self.budget == "beyond":
            return  # only then may a fault last forever
        for fault in plan:
            if fault.forever:
                raise InvalidScenario(
                    f"{fault!r} never ends, and the budget is 'recoverable': give it an end, or "
                    "set budget='beyond', which checks only safety",
                    literal="forever",
                )
