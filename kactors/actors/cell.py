"""The cell of an actor, kept through all its lives: its name, its supervisor, its watchers."""

from __future__ import annotations

import logging
import sys
from collections.abc import Callable, Iterable
from enum import Enum
from math import inf
from traceback import walk_tb
from typing import TYPE_CHECKING, Final

from kactors.actors.dispatch import BoundHandler
from kactors.actors.errors import GaveUpError, HandlerError, KilledError, leaves, text_of
from kactors.actors.handlers import HandlerKind
from kactors.actors.life import Life
from kactors.actors.logs import LOGGER, ActorLogger
from kactors.actors.supervision import RestartHistory, RestartPolicy
from kactors.actors.system_messages import SYSTEM
from kactors.evidence.supervision_log import supervisors_are_quiet
from kactors.runtime import (
    CancelScope,
    Waiter,
    cancel_scope,
    checkpoint,
    current_time,
    sleep,
    sleep_forever,
    waiter,
)
from kactors.transport.envelope import Address, Envelope

if TYPE_CHECKING:
    from kactors.actors.actor import Actor
    from kactors.actors.system import System

EARLY_MAX: Final = 10_000
"""The maximum number of envelopes that wait for an actor to start."""


_BUGS: Final = (AssertionError, HandlerError)
"""Errors that no restart can fix, and that no supervisor may hide."""


class CellState(Enum):
    """The state of an actor's life."""

    STARTING = "starting"
    RUNNING = "running"
    ENDING = "ending"
    WAITING = "waiting to be restarted"
    KEPT_DOWN = "kept down"
    ENDED = "ended"


class Cell:
    """Runs one actor, and restarts it according to its policy.

    Attributes:
        handlers: the handlers of the present life by message type; None while it does not run.
        lives: the number of times that an actor with this name was started since the host booted,
            including the present one.
        last_failure: the error of its most recent failure.
        error: the exception, only while the end of that life is reported.
        log: reports crashes, restarts and the final stop to `logging`.
    """

    def __init__(
        self,
        system: System,
        address: Address,
        factory: Callable[[], Actor],
        policy: RestartPolicy | None,
        lives: int,
    ) -> None:
        self.system = system
        self.host = system.host
        self.address = address
        self.policy = policy or RestartPolicy()
        self.state = CellState.STARTING
        self.handlers: dict[type, BoundHandler] | None = None
        self.lives = lives
        self.life: Life | None = None
        self.last_failure = ""
        self.error: BaseException | None = None
        self.log = SupervisorLog(self)
        self._factory = factory
        self._has_policy = policy is not None
        self._early: list[tuple[int, Envelope]] = []
        self._watchers: dict[Callable[[str], object], None] = {}
        self._dismissed = False
        self._was_put_down = False
        self._backoff: CancelScope | None = None

    def __repr__(self) -> str:
        return f"<actor {self.address}, life {self.lives}, {self.state.value}>"

    @property
    def actor(self) -> Actor | None:
        """The actor's present instance."""
        return None if self.life is None else self.life.actor

    # -- life after life ----------------------------------------------------------------

    async def supervise(self) -> None:
        """Run the actor, and restart it according to the restart policy.

        Raises:
            GaveUpError: the actor failed more often than its policy tolerates.
            AssertionError, HandlerError: a bug; no supervisor may hide it.
        """
        history = RestartHistory(self.policy, self.system.host.random("supervise", *self.address))
        try:
            while not self._dismissed:
                if not await self._start_up():
                    continue
                self._was_put_down = False
                error = await self._live()
                await checkpoint()  # if it failed while being cancelled, that is its end
                if self._was_put_down:  # not its own failure, so the policy has no say
                    self.state = CellState.STARTING
                    continue
                for cause in leaves(error) if error else ():
                    if isinstance(cause, GaveUpError) and not cause.is_escalated:
                        raise self._give_up(f"cannot go on: {cause}") from error
                if not self._should_restart(failed=error is not None):
                    return
                policy = history.policy = self.policy
                pause = history.note(current_time())
                if pause is None:
                    raise self._give_up(
                        f"ended more than {policy.intensity} times within {policy.period:g} s, "
                        f"last with {self.last_failure or 'no failure'}"
                    ) from error
                self.log.restarts(pause)
                await self._stay_down(CellState.WAITING, pause)
        finally:
            self.state = CellState.ENDED
            self.log.ended()
            self._refuse_early()
            self.system.forget(self)

    def _give_up(self, reason: str) -> GaveUpError:
        error = GaveUpError(f"{self.address} {reason}")
        error.is_escalated = True
        self.log.gave_up(error)
        return error

    async def _start_up(self) -> bool:
        """Wait for as long as the next start is prevented or takes; return whether it may begin."""
        name, kept_down = self.address.name, self.system.kept_down
        if name in kept_down:
            await self._stay_down(CellState.KEPT_DOWN, inf)
            return False
        draw = self.policy.start_seconds
        if draw and (seconds := draw(self.host.random("start", *self.address, self.lives))):
            await self._stay_down(CellState.WAITING, seconds)
        return not self._dismissed and name not in kept_down

    async def _stay_down(self, state: CellState, seconds: float) -> None:
        """Refuse all messages for a time, which `let_start` or `dismiss` may end."""
        self.state = state
        self._refuse_early()
        with cancel_scope() as self._backoff:
            await (sleep_forever() if seconds == inf else sleep(seconds))
        self.state = CellState.STARTING

    def _should_restart(self, *, failed: bool) -> bool:
        return not self._dismissed and self.policy.restart.after(failed=failed)

    async def _live(self) -> Exception | None:
        """Run the actor once; return its exception, or None if it has stopped."""
        self.lives += 1
        self.system.life_begins(self)
        reason = "stopped"
        try:
            self.life = Life(self, self._factory(), self.lives)
            if not self._has_policy:  # only the instance tells which class the factory makes
                self.policy = self.life.actor.restart_policy or self.policy
            await self.life.run()
        except Exception as error:  # noqa: BLE001 - whatever it is, the policy decides
            reason = self._note_failure(error)
            _raise_bugs(error)
            return error
        except BaseExceptionGroup as group:
            # Whatever fails while being cancelled is noted; the cancellation goes on.
            failures, cancellation = group.split(Exception)
            if failures is not None:
                reason = self._note_failure(failures)
                _raise_bugs(failures)
            raise cancellation or group from None
        finally:
            self.end_running()
            life, self.life = self.life, None
            self.system.life_ends(self, life, reason)
            self.error = None  # it would keep every frame of the life
            self._refuse_early()
            self._notify_watchers(reason)
        return None

    def _note_failure(self, error: Exception) -> str:
        self.error = next(leaves(error))
        self.last_failure = text_of(self.error)
        self.system.failures += 1
        self.log.crashed(error)
        return f"failed: {self.last_failure}"

    def begin_running(self) -> None:
        """Start accepting messages, after `Actor.on_start` has returned."""
        life = self.life
        assert life is not None, f"{self!r} runs without a life"
        if life.mailbox.closed:
            return  # it stopped itself before it ran
        self.state = CellState.RUNNING
        self.handlers = life.bound
        life.mailbox.idle = True  # or early requests would overtake the messages of plain handlers
        early, self._early = self._early, []
        for since_ns, envelope in early:
            self.system.receiver.deliver_early(envelope, since_ns)

    def refuse_requests(self) -> None:
        """Accept only one-way messages from now on."""
        if self.handlers is not None:
            self.state = CellState.ENDING
            self.handlers = {
                kind: bound
                for kind, bound in self.handlers.items()
                if bound.kind is HandlerKind.HANDLES
            }

    def end_running(self) -> None:
        """Stop accepting messages."""
        self.handlers = None
        self.state = CellState.ENDING

    def dismiss(self) -> None:
        """Stop the actor gracefully and without a restart, whatever the policy."""
        self._dismissed = True
        if self._backoff is not None:
            self._backoff.cancel()
        if self.life is not None:
            self.life.dismiss()

    def kill(self, reason: str) -> bool:
        """Make the actor fail at once, as if it had raised; return whether it was running."""
        if self.life is None:
            return False
        self.life.fail(KilledError(reason))
        return True

    def put_down(self, reason: str) -> None:
        """Kill the actor, whose name is in `System.kept_down`, without counting a failure."""
        self._was_put_down = self.kill(reason)

    def let_start(self) -> None:
        """Start the actor, whose name has been removed from `System.kept_down`."""
        if self.state is CellState.KEPT_DOWN and self._backoff is not None:
            self._backoff.cancel()

    # -- messages that come too soon ----------------------------------------------------

    def postpone(self, envelope: Envelope) -> str:
        """Buffer a message that arrives while the actor starts; return why that is impossible."""
        if self.state is not CellState.STARTING:
            return str(self.state.value)
        if len(self._early) >= EARLY_MAX:
            return "too many before it has started"
        self._early.append((self.system.host.clock.monotonic_ns(), envelope))
        return ""

    def is_awaited(self) -> bool:
        """Return whether messages wait for the actor to start."""
        return bool(self._early)

    def _refuse_early(self) -> None:
        early, self._early = self._early, []
        for _, envelope in early:
            self.system.receiver.refuse_early(envelope, self.state.value)

    # -- callbacks for the end of a life ------------------------------------------------

    def on_end_of_life(self, watcher: Callable[[str], object]) -> None:
        """Call ``watcher(reason)`` once when the actor's present life ends."""
        self._watchers[watcher] = None

    def forget_watcher(self, watcher: Callable[[str], object]) -> None:
        """Remove a function that `on_end_of_life` has added."""
        self._watchers.pop(watcher, None)

    async def end_of_life(self) -> str:
        """Wait until the actor's present life has ended; return the reason."""
        ended: Waiter[str] = waiter()
        wake = ended.wake
        self.on_end_of_life(wake)
        try:
            return await ended.wait()
        finally:
            self.forget_watcher(wake)

    def _notify_watchers(self, reason: str) -> None:
        watchers, self._watchers = self._watchers, {}
        for watcher in watchers:
            watcher(reason)


def _raise_bugs(error: Exception) -> None:
    for cause in leaves(error):
        if isinstance(cause, _BUGS):
            raise cause from None


class SupervisorLog:
    """Reports what happens to one actor; nothing after its host has gone down."""

    __slots__ = ("_cell", "_expected", "_level")

    def __init__(self, cell: Cell) -> None:
        self._cell = cell
        self._expected = cell.system.expect_crashes  # until a crash involves users' code
        self._level = logging.INFO  # of the news that follows the end of the latest life

    def crashed(self, error: Exception) -> None:
        """Report the failure of a life; one that was caused on purpose is no error."""
        causes = tuple(leaves(error))
        cell = self._cell
        self._expected = cell.system.expect_crashes and _is_built_in(cell.actor, causes)
        if all(isinstance(cause, KilledError) for cause in causes):
            self._write(logging.INFO, f"was killed: {causes[0]}")
        else:
            self._level = logging.WARNING
            shown = causes[0] if len(causes) == 1 else error
            self._write(logging.ERROR, f"crashed: {text_of(causes[0])}", shown)

    def restarts(self, pause: float) -> None:
        """Report that the next life begins after ``pause`` seconds."""
        self._write(self._level, f"restarts in {pause:.3g} s")
        self._level = logging.INFO

    def gave_up(self, error: Exception) -> None:
        """Report that the actor has failed too often."""
        self._write(logging.ERROR, f"its supervisor gives up: {error}")

    def ended(self) -> None:
        """Report that no further life follows."""
        if self._cell.address.name != SYSTEM:
            self._write(self._level, "has stopped and is not restarted")

    def stop_cut_short(self, seconds: float) -> None:
        """Report that `Actor.on_stop` was cancelled."""
        self._write(logging.WARNING, f"on_stop was cancelled after {seconds:g} s")

    def _write(self, level: int, text: str, error: BaseException | None = None) -> None:
        cell = self._cell
        if cell.host.up and not cell.system.silent and not supervisors_are_quiet():
            level = min(level, logging.INFO) if self._expected else level
            ActorLogger(LOGGER, lambda: cell).log(level, text, exc_info=error)


def _is_built_in(actor: object, errors: Iterable[BaseException]) -> bool:
    """Return whether an actor is one of kactors itself, and no code of a user has raised."""
    modules = [type(actor).__module__]
    for error in errors:
        modules += (
            str(frame.f_globals.get("__name__")) for frame, _ in walk_tb(error.__traceback__)
        )
    packages = {module.partition(".")[0] for module in modules}
    return packages - {"kactors"} <= sys.stdlib_module_names


OnLife = Callable[[Address], None]


class LifecycleListeners:
    """The listeners of one world.

    Attributes:
        on_started: called when an actor's life begins, the first or a later one.
        on_died: called when an actor's life ends, except by a crash of its host.
    """

    def __init__(self) -> None:
        self.on_started: list[OnLife] = []
        self.on_died: list[OnLife] = []

    def tell(self, event: str, address: Address) -> None:
        """Notify the listeners of ``start``, ``fail`` or ``stop``."""
        for listener in tuple(self.on_started if event == "start" else self.on_died):
            listener(address)
