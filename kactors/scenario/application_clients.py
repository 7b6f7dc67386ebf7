"""Clients of an application: Python functions that call its Services with ordinary libraries.

Each function runs as a program on a host outside of the cluster, in virtual time. It records its
operations in a `History`, which is checked for linearizability.
"""

import inspect
import itertools
import time  # noqa: TID251 - in a program, it is the host's virtual clock
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final

import attrs

from kactors.checking.operation import Operation
from kactors.interpreter import classes
from kactors.scenario.errors import InvalidScenario
lazy from kactors.checking.model import Model

#: Mistakes in the client's own code, which must not count as failed operations.
_MISTAKES: Final = (
    AssertionError,
    AttributeError,
    ImportError,
    NameError,
    NotImplementedError,
    TypeError,
)


@classes.frozen(repr=False)
class Clients:
    """Clients of an application, each a Python function on a host outside of the cluster.

    They start at time 0, and the run lasts until they have returned. An exception of the function
    is a violation, and so is a history of operations that is not linearizable.

    Attributes:
        function: a plain or async function that takes a `History`.
        count: the number of clients that run it.
        model: the class of the specification, from `kactors.checking`; by default a key-value
            store. Clients with the same model share their history.
    """

    function: Callable[["History"], Any]
    count: int = attrs.field(default=1, kw_only=True)
    model: "Callable[[], Model[Any]] | None" = attrs.field(default=None, kw_only=True)

    def __attrs_post_init__(self) -> None:
        function: object = self.function  # users may give anything
        # While programs run, built-in functions such as `time.sleep` are wrapped by Python ones.
        defined = inspect.isfunction(function) and inspect.isfunction(inspect.unwrap(function))
        if not defined or not self.function.__name__.isidentifier():
            raise InvalidScenario(
                f"{self.function!r} is not a client: give a function that is defined with def"
            )
        try:
            inspect.signature(self.function).bind(None)
        except TypeError:
            name = self.function.__name__
            raise InvalidScenario(f"a client takes one argument: write {name}(history)") from None
        if type(self.count) is not int or self.count < 1:
            raise InvalidScenario(f"count is {self.count!r}: give a number of at least 1")
        if self.model and not (isinstance(self.model, type) and issubclass(self.model, Model)):
            raise InvalidScenario(f"model is {self.model!r}: give a class, such as KeyValue")

    def __repr__(self) -> str:
        count = "" if self.count == 1 else f", count={self.count}"
        model = "" if self.model is None else f", model={self.model.__qualname__}"
        return f"Clients({self.function.__qualname__}{count}{model})"

    @property
    def name(self) -> str:
        """The name in reports: that of the function."""
        return self.function.__name__

    @property
    def hosts(self) -> tuple[str, ...]:
        """The names of the clients and of their hosts, such as ``customer-1``."""
        return tuple(f"{self.name}-{number}" for number in range(1, self.count + 1))


@classes.define
class PendingOperation:
    """An operation that a client is executing.

    Attributes:
        result: to be set to the answer, such as the value that was read.
        refused: to be set to the reason if the operation was certainly not executed.
    """

    result: object = None
    refused: str | None = None


@classes.define
class RunPhase:
    """The phase of a run, which all histories share.

    Attributes:
        sequence: numbers the calls and returns of all clients, because no virtual time passes
            between the statements of a program.
    """

    in_chaos: bool = True
    settled: bool = False
    sequence: Iterator[int] = attrs.field(factory=lambda: itertools.count(1), eq=False, repr=False)


class History:
    """The record of one client's operations, and the phase of the run.

    Args:
        now_ns: returns the true time.

    Attributes:
        name: the name of the client and of its host, such as ``customer-1``.
        operations: the operations in the order of their start, including unfinished ones.
        failures: the exception and the end of each operation that has raised one, by its index.
    """

    def __init__(self, name: str, phase: RunPhase, now_ns: Callable[[], int]) -> None:
        self.name = name
        self.operations: list[Operation] = []
        self.failures: dict[int, tuple[str, int]] = {}
        self._phase = phase
        self._now_ns = now_ns

    @property
    def in_chaos(self) -> bool:
        """True until ``chaos_s``, when the faults end."""
        return self._phase.in_chaos

    @property
    def settled(self) -> bool:
        """True once the faults have ended, and all workloads are ready again."""
        return self._phase.settled

    def wait_until_settled(self) -> None:
        """Sleep until the cluster has `settled`; async functions poll that attribute instead."""
        while not self.settled:
            time.sleep(1.0)

    @contextmanager
    def operation(self, action: object) -> Iterator[PendingOperation]:
        """Record the body of a ``with`` statement as one operation.

        If the body raises an exception, such as a timeout, the outcome is unknown: the operation
        may take effect at any later time, or never. The client continues after the statement.
        Failed assertions and mistakes such as a `NameError` are passed on.

        Args:
            action: the operation in terms of the model, such as ``Put("key", 1)`` or
                ``Get("key")``.
        """
        index, pending = len(self.operations), PendingOperation()
        begun = Operation(
            client=self.name,
            action=action,
            call_ns=self._now_ns(),
            return_ns=None,
            call_sequence=next(self._phase.sequence),
        )
        self.operations.append(begun)
        try:
            yield pending
        except BaseException as problem:  # a cancellation ends the operation, too
            text = f"{type(problem).__name__}: {problem}".removesuffix(": ")
            self.failures[index] = text, self._now_ns()
            if isinstance(problem, _MISTAKES) or not isinstance(problem, Exception):
                raise
        else:
            self.operations[index] = attrs.evolve(
                begun,
                result=pending.result,
                error=pending.refused,
                return_ns=self._now_ns(),
                return_sequence=next(self._phase.sequence),
            )
