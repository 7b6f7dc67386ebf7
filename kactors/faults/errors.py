"""Exceptions of the fault layer."""

from kactors.errors import KactorsError


class FaultError(KactorsError):
    """Base of all errors of this package."""


class InvalidFaultError(FaultError, ValueError):
    """A fault, a trigger or a plan has an impossible value.

    Attributes:
        field: the invalid field, if it is a single one.
    """

    def __init__(self, problem: str, *, field: str = "") -> None:
        super().__init__(problem)
        self.field = field


class UnknownHostError(FaultError, LookupError):
    """A plan names a host that the world does not have."""


class SchemaError(FaultError, ValueError):
    """A JSON or YAML document is not a valid fault plan.

    Attributes:
        path: the position in the document, such as ``faults[2].start``; empty for the whole
            document.
        line: the line of the text, counted from 1, if it is known.
    """

    def __init__(self, problem: str, *, path: str = "", line: int | None = None) -> None:
        location = [f"line {line}"] if line is not None else []
        location += [path] if path else []
        super().__init__(": ".join([", ".join(location), problem] if location else [problem]))
        self.problem = problem
        self.path = path
        self.line = line


class UnsupportedFaultError(FaultError):
    """The world that a plan is applied to cannot do this to its hosts."""
