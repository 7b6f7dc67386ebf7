"""The corpus of planted bugs: modules in the tests, each with a tuple ``MUTANTS``.

A module may also have a dictionary ``HUNTERS`` with the subjects whose schedules find its bugs.
"""

from collections.abc import Sequence
from typing import Any, Final

import attrs

from kactors.search import Subject
from kactors.search.planting_modules import planting_modules
from kactors.testing.mutants.mutant import Mutant, MutantError
from kactors.testing.raft.schedules.schedule import Schedule
from kactors.testing.raft.subject import AIMED, RaftSubject, Scope, nth_schedule

_COMPARED: Final = Scope(specification=True)


class _HalfCompared(RaftSubject):
    """A subject that compares every second schedule with the TLA+ specification.

    The specification detects a violation of Raft's rules long before it causes a visible error. The
    other half of the schedules has faults and settings that the specification does not support.
    """

    def draw(self, seed: int, number: int) -> Schedule:
        """Return the schedule of a trial."""
        scope = attrs.evolve(_COMPARED if number % 2 else AIMED, faults=self.scope.faults)
        return nth_schedule(seed, number // 2, scope=scope)


@attrs.frozen
class Corpus:
    """All planted bugs sorted by their numbers, with the subjects that find them."""

    mutants: tuple[Mutant, ...]
    subjects: dict[str, Subject[Any, Any]]

    def named(self, name: str) -> Mutant:
        """Return one mutant.

        Raises:
            MutantError: no mutant has this name.
        """
        for mutant in self.mutants:
            if mutant.name == name:
                return mutant
        names = ", ".join(mutant.name for mutant in self.mutants)
        raise MutantError(f"no mutant is called {name!r}; there are {names}")

    def subject_for(self, mutant: Mutant, faults: Sequence[str] = ()) -> Subject[Any, Any]:
        """Return the subject that hunts a mutant, with only the named faults if there are any.

        Raises:
            UnknownFault: the subject has no fault of one of the names.
        """
        subject = self.subjects[mutant.hunt]
        return subject.with_faults(faults) if faults else subject


def load_corpus(package: str) -> Corpus:
    """Import all modules of ``package``, and return their planted bugs.

    Raises:
        MutantError: the package does not exist, or contains no mutants.
    """
    mutants: list[Mutant] = []
    subjects: dict[str, Subject[Any, Any]] = {"raft": _HalfCompared()}
    for module in planting_modules(package, "MUTANTS", MutantError):
        mutants.extend(getattr(module, "MUTANTS", ()))
        subjects.update(getattr(module, "HUNTERS", {}))
    return Corpus(tuple(sorted(mutants, key=lambda mutant: (mutant.number, mutant.name))), subjects)
