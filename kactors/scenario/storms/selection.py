"""Scenarios with a storm of only some faults, as ``--fault`` selects them."""

from collections.abc import Sequence

import attrs

from kactors.faults.names import choose_faults
from kactors.scenario.scenario import Scenario
from kactors.scenario.storms.storm import Storm, storm_fault_names

STORM_FAULTS = storm_fault_names()


def storm_faults(names: Sequence[str]) -> tuple[str, ...]:
    """Return the faults that a user has named, by their present names.

    Raises:
        UnknownFault: storms have no fault of one of the names.
    """
    return choose_faults(names, STORM_FAULTS, "a scenario")


def with_only_faults(scenario: Scenario, names: Sequence[str]) -> Scenario:
    """Return a scenario whose own faults are replaced by random ones; unchanged without names.

    A storm keeps its other settings. A scenario without a storm gets no random knobs.

    Raises:
        UnknownFault: storms have no fault of one of the names.
    """
    if not names:
        return scenario
    storm = scenario.faults if isinstance(scenario.faults, Storm) else Storm(knobs=False)
    return attrs.evolve(scenario, faults=attrs.evolve(storm, patterns=storm_faults(names)))
