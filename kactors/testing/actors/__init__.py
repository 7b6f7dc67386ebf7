"""Tools with which users test their own actors and transports; independent of Kubernetes.

* `strategies`: hypothesis strategies for faults and fault plans;
* `settings`: hypothesis settings that suit simulations;
* `machine`: a hypothesis state machine that partitions, crashes and heals a world;
* `transport_suite`: the conformance tests for transports.
"""

from kactors.testing.actors.machine import WorldMachine as WorldMachine
from kactors.testing.actors.settings import simulation_settings as simulation_settings
from kactors.testing.actors.strategies import DEFAULT_KINDS as DEFAULT_KINDS
from kactors.testing.actors.strategies import KINDS as KINDS
from kactors.testing.actors.strategies import fault_plans as fault_plans
from kactors.testing.actors.strategies import faults as faults
from kactors.testing.actors.strategies import seeds as seeds
from kactors.testing.actors.transport_suite import TransportSuite as TransportSuite
