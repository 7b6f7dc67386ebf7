"""Mutants that change nothing, and subjects that know in advance what they will find."""

import multiprocessing
import os
import signal
from contextlib import nullcontext

import attrs

from kactors.search import Subject, items_of
from kactors.testing.mutants import Edit, Mutant, edited


@attrs.frozen
class Steps:
    """What is done to a toy."""

    names: tuple[str, ...]

    def __str__(self) -> str:
        return " | ".join(self.names)


@attrs.frozen
class Broken:
    """The promise of all toys."""

    invariant: str = "toys stay whole: not so"


@attrs.frozen
class Outcome:
    """What has become of a toy."""

    schedule: Steps
    violation: Broken | None


class Second(Subject[Steps, Outcome]):
    """Breaks a toy with its second schedule."""

    parts = (items_of("names"),)

    def draw(self, seed: int, number: int) -> Steps:
        """Drop it, or not yet."""
        return Steps(("spin", "drop")[: number + 1])

    def run(self, schedule: Steps) -> Outcome:
        """Look at the steps alone."""
        return Outcome(schedule, Broken() if "drop" in schedule.names else None)


class Blind(Second):
    """Finds nothing."""

    def draw(self, seed: int, number: int) -> Steps:
        """Do nothing to the toy."""
        return Steps(())


class Victim(Blind):
    """Is killed while it looks."""

    def run(self, schedule: Steps) -> Outcome:
        """End this process as the operating system does when memory is short."""
        os.kill(os.getpid(), signal.SIGKILL)
        return super().run(schedule)


class Impatient(Blind):
    """Has the user press Ctrl-C, and goes on."""

    def run(self, schedule: Steps) -> Outcome:
        """Interrupt the command."""
        parent = multiprocessing.parent_process()
        assert parent is not None, "toys are hunted in workers"
        assert parent.pid is not None, "the command runs"
        os.kill(parent.pid, signal.SIGINT)
        signal.pause()
        return super().run(schedule)


class Faulty(Blind):
    """Has a bug of its own."""

    def run(self, schedule: Steps) -> Outcome:
        """Fail as no subject should."""
        raise ZeroDivisionError("this subject is broken")


HUNTERS: dict[str, Second] = {
    "second": Second(),
    "blind": Blind(),
    "victim": Victim(),
    "impatient": Impatient(),
    "broken": Faulty(),
}


def _toy(number: int, name: str) -> Mutant:
    return Mutant(
        name=f"toy-{name}",
        number=number,
        source="a toy box",
        invariant="toys stay whole",
        apply=nullcontext,
        hunt=name,
    )


MUTANTS = (
    *(_toy(number, name) for number, name in enumerate(HUNTERS, start=1)),
    attrs.evolve(
        _toy(9, "second"),
        name="toy-stale",
        apply=edited(Edit("kactors.raft.quorum", "majority", "what is not there", "")),
    ),
)
