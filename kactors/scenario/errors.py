"""Errors of a scenario, before or while it runs."""

from pathlib import Path

from kactors.errors import KactorsError


class ScenarioError(KactorsError):
    """Base of the errors of this package; never raised itself."""


class InvalidScenario(ScenarioError, ValueError):
    """A scenario is contradictory, or names something that its cluster lacks.

    Attributes:
        literal: the invalid value in the scenario's source, such as the name of a host; empty if
            there is no single one.
        step: the index in the script of the step that is invalid, if it is one.
        refusal: the summary of a step that the API server has refused, and its reason.
    """

    step: int | None = None
    refusal: tuple[str, str] | None = None

    def __init__(self, problem: str, *, literal: str = "") -> None:
        super().__init__(problem)
        self.literal = literal


class GoalRaised(ScenarioError):
    """A goal's predicate has raised an exception, which is the cause."""


class BrokenFile(ScenarioError):
    """A file does not contain a valid scenario.

    Attributes:
        line: counted from 1; 0 if it is no single line.
        problem: the error without its position.
    """

    def __init__(self, path: Path, line: int, problem: str) -> None:
        location = f"{path}:{line}" if line else str(path)
        super().__init__(f"{location}: {problem}")
        self.path = path
        self.line = line
        self.problem = problem


class NoSuchPod(ScenarioError, LookupError):
    """A run had no pod with the requested name."""


class NothingPlanted(ScenarioError):
    """There is no corpus or planted bug with this name."""


class UnknownToken(ScenarioError, ValueError):
    """A text is not a replay token, or its scenario is missing."""


class StepFailed(KactorsError):
    """A step has failed in a way that another try must not, or cannot, correct."""
