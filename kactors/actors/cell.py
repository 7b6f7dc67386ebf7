"""The cell of an actor, kept through all its lives: its name, its supervisor, its watchers."""

from __future__ import annotations

from collections.abc import Callable
from contextvars import Context, copy_context
from math import inf
from typing import Final

from kactors.actors.actor import Actor
from kactors.actors.asyncio_use import stays_on_loop, with_loop_if_needed
from kactors.actors.dispatch import BoundHandler
from kactors.actors.ending import CellState, Watched, is_hopeless, raise_bugs
from kactors.actors.errors import (
    GaveUpError,
    KilledError,
    leaves,
    text_of,
)
from kactors.actors.handlers import HandlerKind
from kactors.actors.life import STOP_GRACE, Life
from kactors.actors.resting import run_to_end
from kactors.actors.supervision import RestartPolicy
from kactors.actors.supervisor_log import SupervisorLog
from kactors.runtime import (
    CancelScope,
    cancel_scope,
    checkpoint,
    current_time,
    sleep,
    sleep_forever,
)
from kactors.runtime.sim.user_tasks import InContext
from kactors.transport.envelope import Address, Envelope
lazy from kactors.actors.family import Family
lazy from kactors.actors.system import System

AWAKE_MAX: Final = 128
"""An actor may rest if its host has this many others when it starts.

Resting saves memory and costs time at the next request, which pays only where actors are many.
"""

EARLY_MAX: Final = 10_000
"""The maximum number of envelopes that wait for an actor to start."""


_DEFAULT_POLICY: Final = RestartPolicy()


class Cell(Watched):
    """Runs one actor, and restarts it according to its policy.

    Attributes:
        handlers: the handlers of the present life by message type; None while it does not run.
        lives: the number of times that an actor with this name was started since the host booted,
            including the present one; see `kactors.actors.system.NAMES_MAX`.
        generation: distinguishes the cell from earlier ones whose name the host has forgotten.
        last_failure: the error of its most recent failure.
        error: the exception, only while the end of that life is reported.
        log: reports crashes, restarts and the final stop to `logging`.
        run: `supervise`, in the context and on the loop that the actor needs.
        may_rest: whether the actor gives up its tasks while it is idle; see `kactors.actors.life`.
        context: the context variables of the supervisor of such an actor.
        is_isolated: whether a bug or a `GaveUpError` of the actor is a failure like any other.
    """

    __slots__ = (
        "__weakref__",
        "_backoff",
        "_early",
        "_factory",
        "_has_policy",
        "_is_resting",
        "_starting",
        "context",
        "error",
        "generation",
        "handlers",
        "is_isolated",
        "last_failure",
        "life",
        "lives",
        "log",
        "may_rest",
        "run",
    )

    def __init__(
        self,
        system: System,
        family: Family,
        name: str,
        factory: Callable[[], Actor],
        policy: RestartPolicy | None,
    ) -> None:
        super().__init__(system, family, name, policy or _DEFAULT_POLICY)
        self.handlers: dict[type, BoundHandler] | None = None
        self.lives, self.generation = system.earlier_lives(name)
        self.life: Life | None = None
        self.last_failure = ""
        self.error: BaseException | None = None
        self.log = SupervisorLog(self)
        self.run = with_loop_if_needed(self.host, self.supervise, factory)
        self.may_rest = family.may_rest and len(system.cells) >= AWAKE_MAX
        self.context: Context | None = None
        self.is_isolated = False
        self._factory = factory
        self._has_policy = policy is not None
        self._early: list[tuple[int, Envelope]] | None = None
        self._is_resting = False
        self._backoff: CancelScope | None = None
        self._starting: CancelScope | None = None  # of the time that the latest start takes

    def __repr__(self) -> str:
        return f"<actor {self.address}, life {self.lives}, {self.state.value}>"

    @property
    def actor(self) -> Actor | None:
        """The actor's present instance."""
        return None if self.life is None else self.life.actor

    @property
    def is_one_of_many(self) -> bool:
        """True if its tasks get common names, because a simulated host remembers each name."""
        return self.may_rest or self.generation > 0

    @property
    def is_in_process(self) -> bool:
        """True if the actor or an ancestor stands for a process; see `WorldHost.deploy_process`."""
        return self.address.name.partition("/")[0] in self.system.processes

    # -- life after life ----------------------------------------------------------------

    async def supervise(self) -> None:
        """Run the actor, and restart it according to the restart policy; return early if it rests.

        Raises:
            GaveUpError: the actor failed more often than its policy tolerates.
            AssertionError, HandlerError: a bug; no supervisor may hide it.
        """
        if self.context is not None:
            await self._resume()
            return
        if self.may_rest:
            self.context = copy_context()
            if stays_on_loop(self.run):  # the context has all that the wrappers would set up again
                self.run = self._resume
            if self._is_resting:  # see `start_at_rest`
                self._begin_at_rest()
                return
        else:
            self._restart_history()  # now, so that `World.reseed` does not change its jitter
        await self._supervise()

    def _resume(self) -> InContext:
        assert self.context is not None, f"{self!r} rests without a context"
        return InContext(self.context.copy(), self._supervise())

    def start_at_rest(self, context: Context) -> None:
        """Start an actor that may rest; it gets a task only if it needs one."""
        if not stays_on_loop(self.run) or self.policy.start_seconds:
            context.run(self.family.start_task, self)
            return
        self._is_resting = True
        run_to_end(context, context.run(self.run))  # type: ignore[arg-type]  # it is a coroutine

    def cancel_start(self) -> None:
        """End an actor whose family was cancelled before `start_at_rest`."""
        self._was_cancelled = True
        self._end()

    def _begin_at_rest(self) -> None:
        if self._dismissed or self.address.name in self.system.kept_down:
            self.wake()
            return
        self._count_life()
        try:
            life = self._new_life()
        except Exception as error:  # noqa: BLE001 - whatever it is, the policy decides
            self.life = Life(self, Actor(), self.lives)  # only a task can report a failure
            self.life.fail(error)
        else:
            life.start_at_rest()

    def _count_life(self) -> None:
        self.lives += 1
        self.problem, self._was_put_down, self._is_hopeless = None, False, False
        self.system.life_begins(self)

    def _new_life(self) -> Life:
        if self.address.name in self.system.kept_down:  # by a fault that this start has triggered
            self._was_put_down = True
            raise KilledError("stopped by a fault")
        life = self.life = Life(self, self._factory(), self.lives)
        if not self._has_policy:  # only the instance tells which class the factory makes
            self.policy = life.actor.restart_policy or self.policy
        return life

    async def _supervise(self) -> None:
        has_given_up = False
        try:
            while self.life is not None or not self._dismissed:
                if self.life is None and not await self._start_up():
                    continue
                error = await self._live()
                if self._is_resting:
                    return
                if self._dismissed and self.may_rest:
                    return  # as below, but sooner
                await checkpoint()  # if it failed while being cancelled, that is its end
                has_given_up = True
                pause = self._pause_before_restart(error)
                has_given_up = False
                if pause is None:
                    return
                self.state = CellState.STARTING if self._was_put_down else CellState.WAITING
                self._notify_watchers(
                    f"failed: {self.problem}" if self.problem else "stopped; it is restarted"
                )
                if not self._was_put_down:
                    self.log.restarts(pause)
                    await self._stay_down(CellState.WAITING, pause)
        except BaseException:
            self._was_cancelled = not has_given_up
            raise
        finally:
            if not self._is_resting:
                self._end(has_given_up=has_given_up)

    def _pause_before_restart(self, error: Exception | None) -> float | None:
        """Return the seconds until the next life; None if there is none.

        Raises:
            GaveUpError: the supervisor gives up.
        """
        if self._dismissed:
            return None
        if self._was_put_down:  # not its own failure, so the policy has no say
            return 0.0
        for cause in leaves(error) if error else ():
            if is_hopeless(cause) and not self.is_isolated:
                raise self._give_up(f"cannot go on: {cause}") from error
        policy = self.policy
        if not policy.restart.after(failed=error is not None):
            return None
        pause = self._restart_history().note(current_time())
        if pause is None:
            raise self._give_up(
                f"ended more than {policy.intensity} times within {policy.period:g} s, "
                f"last with {self.last_failure or 'no failure'}"
            ) from error
        return pause

    def _end(self, *, has_given_up: bool = False) -> None:
        """Remove the actor, which has no further life."""
        self.state = CellState.ENDED
        self.log.ended()
        self._refuse_early()
        self.family.cells.pop(self, None)
        self.system.forget(self)
        self._notify_of_last_end(has_given_up=has_given_up)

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
            closed_s = seconds * self.policy.listens_after
            with cancel_scope() as self._starting:
                await self._stay_down(CellState.WAITING, closed_s)
                if closed_s < seconds and not self._dismissed:
                    with cancel_scope() as self._backoff:
                        await sleep(seconds - closed_s)
            if self._starting.cancel_called:
                return False
        return not self._dismissed and name not in kept_down

    async def _stay_down(self, state: CellState, seconds: float) -> None:
        """Refuse all messages for a time, which `let_start` or `dismiss` may end."""
        self.state = state
        self._refuse_early()
        with cancel_scope() as self._backoff:
            await (sleep_forever() if seconds == inf else sleep(seconds))
        self.state = CellState.STARTING

    async def _live(self) -> Exception | None:
        """Run a life until it ends or rests; return its exception, if any."""
        if self.life is None:
            self._count_life()
        reason = "stopped"
        try:
            self._is_resting = await (self.life or self._new_life()).run()
        except Exception as error:  # noqa: BLE001 - whatever it is, the policy decides
            if self.life is not None and self.life.stops_children and not self._is_hopeless:
                # A task that uses a stopped child must not turn the stop into a restart.
                self.log.warn(f"has cancelled its children after on_stop: {self.problem}")
                self.problem = ""
                return None
            reason = self._note_failure(error)
            if not self.is_isolated:
                raise_bugs(error)
            return error
        except BaseExceptionGroup as group:
            # Whatever fails while being cancelled is noted; the cancellation goes on.
            failures, cancellation = group.split(Exception)
            if failures is not None:
                reason = self._note_failure(failures)
                if not self.is_isolated:
                    raise_bugs(failures)
            raise cancellation or group from None
        finally:
            if not self._is_resting:
                self._end_life(reason)
        return None

    def _end_life(self, reason: str) -> None:
        self.end_running()
        life, self.life = self.life, None
        self.system.life_ends(self, life, reason)
        self.error = None  # it would keep every frame of the life
        self._refuse_early()

    def wake(self) -> None:
        """Start the supervisor's task again if the actor rests."""
        if self._is_resting and not self.system.is_down:
            self._is_resting = False
            self.family.start_task(self)

    def end_at_rest(self) -> bool:
        """End an actor permanently if it rests and needs no task for that; return whether so."""
        life, context = self.life, self.context
        if not self._is_resting or life is None or context is None:
            return False
        if not (self.system.is_down or life.stop_at_rest()):
            return False
        self._is_resting = False
        self.note_end(None, is_cancelled=self.family.is_cancelled)
        context.copy().run(life.end)
        self._end_life("stopped")
        self._end()
        return True

    def _note_failure(self, error: Exception) -> str:
        self.error = next(leaves(error))
        self.note_end(error)
        self.problem = self.last_failure = text_of(self.error)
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
        early, self._early = self._early or (), None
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

    def dismiss(self, seconds: float = STOP_GRACE) -> None:
        """Stop the actor without a restart, after ``seconds`` at most for the work in flight."""
        self._dismissed = True
        if self._backoff is not None:
            self._backoff.cancel()
        if self.life is not None:
            self.life.dismiss(seconds)

    def kill(self, reason: str) -> bool:
        """Make the actor fail at once, as if it had raised; return whether it was running."""
        if self.life is None or self._was_cancelled:
            return False
        if self.is_in_process:
            self.life.forbid_cleanup(reason)
        self.life.fail(KilledError(reason))
        return True

    def put_down(self, reason: str) -> None:
        """Kill the actor, whose name is in `System.kept_down`, without counting a failure."""
        self._was_put_down = self.kill(reason)
        if self._starting is not None:
            self._starting.cancel()

    def let_start(self) -> None:
        """Start the actor, whose name has been removed from `System.kept_down`."""
        if self.state is CellState.KEPT_DOWN and self._backoff is not None:
            self._backoff.cancel()

    # -- messages that come too soon ----------------------------------------------------

    def postpone(self, envelope: Envelope) -> str:
        """Buffer a message that arrives while the actor starts; return why that is impossible."""
        if self.state is not CellState.STARTING:
            return str(self.state.value)
        self._early = self._early or []
        if len(self._early) >= EARLY_MAX:
            return "too many before it has started"
        self._early.append((self.system.host.clock.monotonic_ns(), envelope))
        return ""

    def is_awaited(self) -> bool:
        """Return whether messages wait for the actor to start."""
        return bool(self._early)

    def _refuse_early(self) -> None:
        early, self._early = self._early or (), None
        for _, envelope in early:
            self.system.receiver.refuse_early(envelope, self.state.value)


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
