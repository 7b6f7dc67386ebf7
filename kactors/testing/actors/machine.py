"""A hypothesis state machine that partitions, crashes and heals a simulated world of actors."""

import sys
import traceback
import warnings
from collections.abc import Sequence
from typing import Any, ClassVar

from hypothesis import currently_in_test_context, note
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule

from kactors.actors import Address, KilledError, Request, RequestError, System, World
from kactors.actors.errors import (
    NoSuchActorError,
    UnhandledError,
    UnreadableAnswerError,
    UnreadableError,
)
from kactors.errors import UntestedWarning
from kactors.evidence.notice import Notice
from kactors.faults import At, Partition
from kactors.faults.injector import Injector
from kactors.testing.actors.settings import simulation_settings
from kactors.testing.actors.strategies import seeds

_SIDES = st.runner().flatmap(
    lambda machine: st.lists(
        st.sampled_from(machine.servers),
        unique=True,
        min_size=1,
        max_size=max(1, len(machine.servers) - 1),
    )
)
_UP = st.runner().flatmap(lambda machine: st.sampled_from(machine.up()))
_DOWN = st.runner().flatmap(lambda machine: st.sampled_from(machine.down()))


class WorldMachine(RuleBasedStateMachine):
    """The base of state machines that test actors under faults.

    A subclass adds hosts and actors in `set_up`, and adds rules for its own operations and
    invariants for its promises. The rules of this class take care of faults and of time.

    Attributes:
        max_down: the number of servers that may be down at the same time; None for all.
        settle_seconds: the time between the final healing and `check_healed`.
        world: the world of the present example.
        servers: the hosts that faults affect: by default all that `set_up` has added.
        client: the name of a further host, which never fails and reaches both sides of a partition.
    """

    max_down: ClassVar[int | None] = None
    settle_seconds: ClassVar[float] = 10.0
    client: ClassVar[str] = "client"

    world: World
    servers: Sequence[str] = ()

    def __init_subclass__(cls, **options: Any) -> None:
        """Give the subclass's ``TestCase`` the settings for simulations."""
        super().__init_subclass__(**options)
        cls.TestCase.settings = simulation_settings()

    def __init__(self) -> None:
        super().__init__()
        self._partition: Injector | None = None
        self._error_outside = sys.exception()

    # -- for subclasses -----------------------------------------------------------------

    def make_world(self, seed: int) -> World:
        """Create the world; override this to choose latencies or other options."""
        return World(seed)

    def set_up(self, world: World) -> None:
        """Add the hosts and deploy the actors, and reset the model that they are compared with."""
        raise NotImplementedError(f"{type(self).__name__} must define set_up(self, world)")

    def check_healed(self) -> None:
        """Check what must hold at the end, after all faults are over and the world has settled."""

    def request[AnswerT](
        self, target: Address | str, message: Request[AnswerT], *, timeout: float = 1.0
    ) -> AnswerT | None:
        """Send a request from the client's host, and run the world until it is answered.

        Returns:
            The answer; None if there was none, so that the request may or may not have had its
            effect. Errors that the handler declares with ``remote_error`` are raised.
        """

        async def ask(system: System) -> AnswerT | None:
            actor = system.ref(target)
            try:
                return await actor.request(message, timeout=timeout)
            except RequestError as error:
                # Rules accept None, so the test would pass in vain.
                if mistake := self._mistake_in(error, actor.target.host):
                    text = f"a request tests nothing: {mistake}"
                    warning = Notice("request-tests-nothing", text, target=actor.target)
                    warnings.warn(warning, UntestedWarning, stacklevel=1)
                return None

        answer = self.world.call(self.client, ask)
        self.no_supervisor_gives_up()
        return answer

    def up(self) -> list[str]:
        """Return the servers that are running."""
        return [name for name in self.servers if self.world.hosts[name].machine.up]

    def down(self) -> list[str]:
        """Return the servers that have crashed."""
        return [name for name in self.servers if not self.world.hosts[name].machine.up]

    # -- the rules ----------------------------------------------------------------------

    @initialize(seed=seeds())
    def start(self, seed: int) -> None:
        """Create the world, and let its actors start."""
        world = self.world = self.make_world(seed)
        world.lives.on_died.append(self._note_crash)
        self.set_up(world)
        self.servers = list(self.servers or (name for name in world.hosts if name != self.client))
        assert self.servers, "set_up has added no host"
        if self.client not in world.hosts:
            world.add_host(self.client)
        world.run_for(0.0)

    @rule(seconds=st.sampled_from((0.01, 0.1, 1.0, 5.0)))
    def wait(self, seconds: float) -> None:
        """Let time pass."""
        self.world.run_for(seconds)
        self.no_supervisor_gives_up()

    @precondition(lambda self: len(self.servers) > 1)
    @rule(side=_SIDES)
    def partition(self, side: Sequence[str]) -> None:
        """Cut some servers off from the others; this replaces an earlier partition."""
        self._end_partition()
        others = tuple(name for name in self.servers if name not in side)
        fault = Partition((tuple(side), others), start=At(0), forever=True)
        self._partition = self.world.inject(fault)
        self.world.run_for(0.0)

    @precondition(lambda self: self._may_crash())
    @rule(host=_UP)
    def crash(self, host: str) -> None:
        """Cut the power of a server, which loses its memory and what it has not synced."""
        self.world.crash(host)

    @precondition(lambda self: self.down())
    @rule(host=_DOWN)
    def restart(self, host: str) -> None:
        """Start a server that has crashed."""
        self.world.hosts[host].machine.restart()
        self.world.run_for(0.0)

    @precondition(lambda self: self._partition is not None or self.down())
    @rule()
    def heal(self) -> None:
        """End the partition, and start all servers that have crashed."""
        self._end_partition()
        for host in self.down():
            self.world.hosts[host].machine.restart()
        self.world.run_for(0.0)

    def no_supervisor_gives_up(self) -> None:
        """Fail if an actor has crashed so often that its host's process has ended."""
        # Not an invariant, which hypothesis would print after every step of a failing example.
        assert not self.world.given_up, self.world.given_up[0][1]

    def teardown(self) -> None:
        """Heal the world and call `check_healed`, unless a step has failed; then close it."""
        if not hasattr(self, "world"):
            return
        with self.world:
            # hypothesis calls this in a `finally` block, where a second error would hide the first.
            if sys.exception() is self._error_outside:
                self.heal()
                self.world.run_for(self.settle_seconds)
                self.no_supervisor_gives_up()
                self.check_healed()
            else:
                self.world.simulation.unhandled.report(sys.exception())

    def _mistake_in(self, error: RequestError, name: str) -> str:
        """Return why a request to a host has failed; empty if a fault may be the cause."""
        if (host := self.world.hosts.get(self.world.host_name(name))) is None:
            return f"there is no host {name!r}: choose one of {', '.join(self.world.hosts)}"
        is_absent = isinstance(error, NoSuchActorError) and host.machine.incarnation == 1
        is_refused = isinstance(error, UnhandledError | UnreadableError | UnreadableAnswerError)
        if is_absent:
            return str(error)  # which has its own advice
        if is_refused:
            return f"{error}; check the actor's name, and that it handles this message"
        return ""

    def _may_crash(self) -> bool:
        return bool(self.up()) and (self.max_down is None or len(self.down()) < self.max_down)

    def _end_partition(self) -> None:
        if self._partition is not None:
            self._partition.heal()
            self._partition = None

    def _note_crash(self, address: Address) -> None:
        """Show an actor's crash among the steps of a failing example."""
        error = self.world.hosts[address.host].system.cells[address.name].error
        if error is not None and not isinstance(error, KilledError) and currently_in_test_context():
            lines = "".join(traceback.format_exception(error)).splitlines()
            heading = f"{address} crashed at {self.world.time:.6f} s:"
            note("\n".join(f"# {line}" for line in (heading, *lines)))
