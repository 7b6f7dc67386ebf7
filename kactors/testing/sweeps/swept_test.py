"""The test that a sweep repeats: its functions, its worlds, and the names of its runs."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection
from typing import Any, Final
from urllib.parse import quote, unquote

import attrs

from kactors.actors import World
from kactors.errors import KactorsError
from kactors.programs.errors import NeedsProcess
from kactors.programs.placement import real_processes
from kactors.search.pytest_runs import Token
from kactors.testing.sweeps.aims import Aim
from kactors.testing.sweeps.calls import origin_of
from kactors.testing.sweeps.timeline import CLIENT

_START_S: Final = 1.0
"""The time that services get to start after the setup."""
_PROCESS: Final = "process/"
_LATER: Final = "later/"


@attrs.frozen
class Test:
    """The functions and the times of a sweep; see `kactors.testing.sweep`.

    Attributes:
        number: its place among the sweeps of a pytest test, from 1.
        real_processes: the hosts and the names of the commands that are known to need one.
        named_processes: those of them that a token names, because the run without faults does
            not show their need.
        delay: the virtual seconds by which the check is put off, to see the work that comes later.
    """

    __test__ = False

    setup: Callable[[World], object]
    workload: Callable[..., Any]
    check: Callable[..., Any] | None
    seed: int
    stall: float
    settle: float
    timeout: float
    number: int
    real_processes: frozenset[tuple[str, str]] = frozenset()
    named_processes: tuple[tuple[str, str], ...] = ()
    delay: float = 0.0

    @property
    def name(self) -> str:
        """The name of its files outside of pytest."""
        return getattr(self.workload, "__name__", "sweep")

    def token(self, aims: tuple[Aim, ...]) -> Token:
        """Return the name by which a run is replayed."""
        processes = (
            _PROCESS + "/".join(quote(part, safe="") for part in program)
            for program in self.named_processes
        )
        later = [f"{_LATER}{self.delay!r}".removesuffix(".0")] if self.delay else []
        return Token(self.seed, (*map(str, aims), *processes, *later), self.number)

    def replaying(self, token: Token) -> tuple[Test, tuple[Aim, ...]]:
        """Return the test and the faults that a token names."""
        test, aims = attrs.evolve(self, seed=token.seed, number=token.number), []
        for text in token.kept:
            if text.startswith(_PROCESS):
                host, _, name = text.removeprefix(_PROCESS).partition("/")
                test = test.with_processes([(unquote(host), unquote(name))], named=True)
            elif later := re.fullmatch(rf"{_LATER}(\d+(\.\d+)?)", text):
                test = test.put_off(float(later[1]))
            else:
                aims.append(Aim.parse(text))
        return test, tuple(aims)

    def put_off(self, delay: float) -> Test:
        """Return the test whose check comes some virtual seconds later."""
        return attrs.evolve(self, delay=delay)

    def with_processes(self, programs: Collection[tuple[str, str]], *, named: bool) -> Test:
        """Return the test in which further commands have real processes from their start."""
        return attrs.evolve(
            self,
            real_processes=self.real_processes.union(programs),
            named_processes=(*self.named_processes, *(programs if named else ())),
        )

    def require_no_further_process(self, world: World) -> None:
        """Raise `NeedsProcess` if a world has found out about a command, so that all runs know."""
        if further := sorted(real_processes(world) - self.real_processes):
            raise NeedsProcess("further commands need real processes", tuple(further))

    def new_world(self) -> World:
        """Return a world after the setup; see also `require_no_further_process`."""
        world = World(self.seed)
        real_processes(world).update(self.real_processes)
        try:
            self.setup(world)
            if CLIENT not in world.hosts:
                world.add_host(CLIENT)
            world.run_for(_START_S)
            self.require_no_further_process(world)
        except BaseException as error:
            try:
                world.__exit__(type(error), error)
            finally:  # any error may be the result of that need
                self.require_no_further_process(world)
            if isinstance(error, SystemExit):
                raise KactorsError(
                    f"the setup has exited, with {origin_of(error)}: let it return instead"
                ) from error
            raise
        return world
