"""The perturbed component: its host, and the faults that restart it."""

from difflib import get_close_matches
from typing import Final, Literal

import attrs

from kactors.cluster.addresses import CONTROLLER_MANAGER, KUBELET, SCHEDULER
from kactors.cluster.http_front import HTTP_FRONT
from kactors.controllers.controller_manager import CONTROLLERS
from kactors.faults.fault import Fault
from kactors.faults.host import Bounce, KillActor
from kactors.faults.network import Isolate
from kactors.faults.when import For, Start, When
from kactors.scenario.errors import ScenarioError
from kactors.scenario.scenario import Scenario

#: Time from a write's arrival at the apiserver until it is stored, but hardly answered yet.
STORED_S: Final = 0.004
_RESTART_S: Final = 0.5
_ON_NODES: Final = (KUBELET, "kube-proxy")


class UnknownComponent(ScenarioError):
    """A scenario has no component with that name."""


@attrs.frozen
class Component:
    """A component to perturb.

    Attributes:
        name: as it was asked for.
        host: its host: a name, or a role such as ``@controllers``.
        actor: the actor that is killed to restart it; empty if its host is crashed instead.
        readers, writers: patterns for the addresses that its lists, and its writes, come from.
        sort: a part of Kubernetes, or a controller or program of the user.
    """

    name: str
    host: str
    actor: str
    readers: str
    writers: str
    sort: Literal["built-in", "controller", "program"] = "built-in"

    def restarted(self, start: Start) -> Fault:
        """Return the fault that restarts the component."""
        if self.actor:
            return KillActor(f"{self.host}/{self.actor}", start=start)
        return Bounce(self.host, start=start, end=For(_RESTART_S))

    def crash(self, arrival: When, seconds: float) -> tuple[Fault, ...]:
        """Return the faults that crash the component when a write arrives, before it can go on.

        A program may react to the response within microseconds; components need longer.
        """
        stored = arrival if self.sort == "program" else attrs.evolve(arrival, delay=STORED_S)
        away = self.away(stored, seconds)
        # A node is only cut off, because its crash would take its pods along.
        return (away, self.restarted(stored)) if self.actor in _ON_NODES else (away,)

    def away(self, start: Start, seconds: float) -> Fault:
        """Return the fault that pauses or disconnects the component."""
        if self.actor in _ON_NODES:
            return Isolate(self.host, start=start, end=For(seconds))
        return Bounce(self.host, start=start, end=For(seconds))


def component_of(scenario: Scenario, name: str) -> Component:
    """Return a component of a scenario's cluster, or a custom controller.

    Raises:
        UnknownComponent: the component is unknown; the message contains similar names.
    """
    for controller in scenario.controllers:
        if controller.name == name:
            pattern = f"{name}-[0-9]*/*" if controller.replicas > 1 else f"{name}/*"
            return Component(name, controller.hosts[0], "", pattern, pattern, "controller")
    if name in [program.name for program in scenario.programs]:
        return Component(name, name, "", f"*/{HTTP_FRONT}*", f"*/{HTTP_FRONT}*", "program")
    if name == SCHEDULER:
        return Component(name, "@scheduler", SCHEDULER, f"*/{SCHEDULER}*", f"*/{SCHEDULER}*")
    if name in _ON_NODES:
        if not scenario.topology.nodes:
            raise UnknownComponent(f"the scenario has no {name}: give it a node")
        host = scenario.topology.node_names[0]
        return Component(name, host, name, f"{host}/{name}*", f"{host}/{name}*")
    manager = f"*/{CONTROLLER_MANAGER}"
    if name == CONTROLLER_MANAGER or name in CONTROLLERS:
        # A program has one way to the apiserver for all of its controllers.
        is_whole = CONTROLLER_MANAGER in (name, *scenario.topology.replaced)
        writers = f"{manager}*" if is_whole else f"{manager}/{name}*"
        return Component(name, "@controllers", CONTROLLER_MANAGER, f"{manager}*", writers)
    own = [*(one.name for one in scenario.controllers), *(one.name for one in scenario.programs)]
    known = [*own, SCHEDULER, CONTROLLER_MANAGER, *_ON_NODES, *CONTROLLERS]
    near = get_close_matches(name, known, n=3) or known
    raise UnknownComponent(f"there is no controller {name!r}: give {' or '.join(near)}")
