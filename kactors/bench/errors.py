"""Errors of benchmarks; each is a `BenchError`."""

from pathlib import Path

from kactors.errors import KactorsError


class BenchError(KactorsError):
    """A benchmark cannot be started or completed."""


class BrokenConfig(BenchError):
    """A configuration file is invalid.

    Args:
        file: the path of the file.
        line: the line number, from 1.
        problem: the error and its remedy.
    """

    def __init__(self, file: Path, line: int, problem: str) -> None:
        super().__init__(f"{file}:{line}: {problem}")
        self.file = file
        self.line = line


class BrokenTemplate(BenchError):
    """A template cannot be parsed or evaluated.

    Args:
        line: the line number in the template, from 1.
    """

    def __init__(self, problem: str, line: int = 1) -> None:
        super().__init__(problem)
        self.line = line


class NoWorkload(BenchError):
    """No workload matches the selection."""


class WorkloadRefused(BenchError):
    """An API server rejects an object of a workload."""


class Stuck(BenchError):
    """Pods cannot be scheduled, and no pending event can change that."""
