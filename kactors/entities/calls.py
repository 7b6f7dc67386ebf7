"""The calls of a client: each finds an entity's host, and is repeated until it has an outcome."""

from collections import defaultdict
from collections.abc import Callable, Iterator
from functools import cached_property
from itertools import count
from typing import Final
from weakref import WeakKeyDictionary

from kactors.actors.actor import Actor
from kactors.actors.errors import (
    ACTOR_ENDING,
    HOST_SHUTTING_DOWN,
    ActorFailedError,
    ActorStoppedError,
    DeadlineExceededError,
    NotAliveError,
    NotRunningError,
    RequestCycleError,
    RequestError,
)
from kactors.actors.request import Request
from kactors.actors.system import System
from kactors.actors.turns import outside_of_turn
from kactors.entities.messages import REGION, Deliver, FindLost, TryAgain
from kactors.entities.placement import Placement, address_of, kind_of
from kactors.entities.views import Views
from kactors.interpreter import classes
from kactors.replication.errors import ClusterUnavailable, OutcomeUnknown
from kactors.runtime import Random, current_time, move_on_at, sleep
from kactors.runtime.interface import AsyncFunction
from kactors.transport.envelope import Address
from kactors.wire import maker

_PAUSE_SECONDS: Final = 0.05
_PAUSE_SECONDS_MAX: Final = 0.2
#: A host may have thousands of couriers and subscriptions, which wait for as long as it takes.
_BACKGROUND_PAUSE_SECONDS_MAX: Final = 1.0
#: The interval at which hosts are asked about unanswered attempts, and the time for their answer.
_CHECK_SECONDS: Final = 0.5
_ANSWER_SECONDS: Final = 1.0
_STOPPING: Final = (HOST_SHUTTING_DOWN, ACTOR_ENDING)

_new_deliver: Final = maker(Deliver)
_clients: Final[WeakKeyDictionary[System, Iterator[int]]] = WeakKeyDictionary()


@classes.define
class Call:
    """The state of one request over all its attempts.

    Attributes:
        in_doubt: whether an attempt may have been executed.
        problem: the reason for which there is no outcome so far.
        crash: the error if the serving actor has ended during an attempt.
        pause: the mean seconds before the next attempt.
    """

    key: str
    sender: Actor | System
    deadline: float
    in_doubt: bool = False
    problem: str = "there was no time for an attempt"
    crash: RequestError | None = None
    pause: float = 0.0

    def time_is_up(self, seconds: float) -> OutcomeUnknown | ClusterUnavailable:
        """Return the error of a call that has no outcome after its time."""
        text = f"no answer from {self.key} within {seconds:g} s ({self.problem})."
        if self.in_doubt:
            return OutcomeUnknown(f"{text} The request may still take effect.")
        return ClusterUnavailable(f"{text} Nothing was changed.")


class Caller:
    """Makes the attempts of one client, and finds those that were lost."""

    def __init__(self, owner: Actor | System, views: Views) -> None:
        self.views = views
        self._owner = owner
        self._stamp = 0
        #: For each id of this client and each entity, the stamps that wait, in ascending order.
        self._waiting: dict[tuple[int, str], dict[int, None]] = {}
        #: The host and the key of each attempt without an answer, by the number of its request.
        self._attempts: dict[int, tuple[str, str]] = {}
        self._is_checking = False
        #: Whether a request has ended without an outcome, perhaps too soon to ask for the view.
        self._doubts_view = False

    @cached_property
    def _random(self) -> Random:
        number = next(_clients.setdefault(self.views.system, count()))
        return self.views.system.host.random("entity client", number)

    @cached_property
    def _id(self) -> int:
        return self._random.getrandbits(63)

    async def deliver(
        self, call: Call, body: bytes, headers: dict[str, str] | None, *, is_send: bool
    ) -> bytes | None:
        """Have a message handled once; return its outcome, or None if the time is up first.

        Args:
            is_send: whether it is one of the client's sends, which go to an entity one at a time.
                They have an id of their own and always leave a receipt, so that none that was given
                up takes effect after a later one.
        """
        client = self._id ^ 1 if is_send else self._id
        waiting = self._waiting.setdefault((client, call.key), {})
        stamp, outcome = self._new_stamp(), None
        waiting[stamp] = None
        try:
            while outcome is None and (seconds := call.deadline - current_time()) > 0:
                placement, repeated = self.views.placement, call.in_doubt or is_send
                oldest, epoch = next(iter(waiting)), placement.view.epoch
                request = _new_deliver(body, client, stamp, oldest, repeated, epoch, headers)
                try:
                    outcome = await self._attempt(call, call.key, request, seconds)
                except TryAgain as refusal:
                    if refusal.horizon is not None:
                        if call.in_doubt:
                            raise OutcomeUnknown(
                                f"{call.key} no longer knows whether it has handled the request: "
                                "read its state before you send the request again"
                            ) from None
                        del waiting[stamp]
                        stamp = self._new_stamp(refusal.horizon)
                        waiting[stamp] = None
                    await self._pause(call, placement, _PAUSE_SECONDS_MAX)
        finally:
            self._doubts_view |= outcome is None
            del waiting[stamp]
            if not waiting:
                del self._waiting[client, call.key]
        return outcome

    async def repeat[AnswerT](
        self,
        key: str,
        request: Callable[[int], Request[AnswerT]],
        timeout: float,
        actor: str = "",
        *,
        raises_crash: bool = False,
    ) -> AnswerT:
        """Return the answer of an entity's host to a request that may be executed many times.

        Args:
            request: makes the request from the epoch of the present view.
            actor: the child of the region that serves it; the entity's activation by default.
            raises_crash: whether to raise a `RequestError` if that actor ends, and not try again.

        Raises:
            ClusterUnavailable: the time is up.
        """
        call = Call(key, self._owner, current_time() + timeout)
        while (seconds := call.deadline - current_time()) > 0:
            placement = self.views.placement
            try:
                return await self._attempt(
                    call, actor or key, request(placement.view.epoch), seconds
                )
            except TryAgain:
                if raises_crash and call.crash is not None:
                    raise call.crash from None
                await self._pause(call, placement, _BACKGROUND_PAUSE_SECONDS_MAX)
        self._doubts_view = True
        raise ClusterUnavailable(f"no answer from {key} within {timeout:g} s ({call.problem})")

    def start_soon(self, async_fn: AsyncFunction, *args: object) -> None:
        """Run a task that outlives the client's owner; raise `NotAliveError` if none can run."""
        system = self.views.system
        if system.has_ended:
            raise NotAliveError(f"{system!r} is not running: it cannot send to entities")
        outside_of_turn(system.start_soon, async_fn, *args, name="entity client")

    def _new_stamp(self, horizon: int = 0) -> int:
        now_us = self.views.system.host.clock.wall_ns() // 1000
        self._stamp = max(now_us, self._stamp + 1, horizon + 1)
        return self._stamp

    async def _pause(self, call: Call, placement: Placement, seconds_max: float) -> None:
        """Wait before the next attempt, and get a new view unless the last one has brought it."""
        with move_on_at(call.deadline):
            # Requests that come back together would again queue behind one that fails.
            await sleep(self._random.uniform(0, 2 * call.pause))
            if self.views.placement is placement:
                await self.views.refresh()
        call.pause = min(call.pause + _PAUSE_SECONDS, seconds_max)

    async def _attempt[AnswerT](
        self, call: Call, actor: str, request: Request[AnswerT], seconds: float
    ) -> AnswerT:
        """Send a request to the entity's host, and wait for as long as that works on it.

        Raises:
            TryAgain: there is no outcome; ``call`` has the reason, and whether it is in doubt.
        """
        views, sender, was_in_doubt = self.views, call.sender, call.in_doubt
        if not self._is_checking:
            self.start_soon(self._check_attempts)
            self._is_checking = True
        if (host := views.placement.owner(call.key)) is None:
            call.problem = views.problem or f"no host runs the kind {kind_of(call.key)}"
            raise TryAgain(call.problem)
        if isinstance(sender, System):
            outgoing, source = sender.outgoing, sender.address
        else:
            outgoing, source = sender.life.outgoing, sender.life.address
        number = views.system.outgoing.next_number
        call.in_doubt, call.problem = True, f"{host} has not answered"
        self._attempts[number] = host, call.key
        try:
            return await outgoing.request(source, address_of(host, actor), request, timeout=seconds)
        except DeadlineExceededError:
            raise TryAgain(call.problem) from None
        except RequestCycleError as cycle:
            if was_in_doubt:
                raise OutcomeUnknown(f"{cycle}. An earlier attempt may take effect.") from cycle
            raise
        except (TryAgain, RequestError) as error:
            refusal = error if isinstance(error, TryAgain) else TryAgain.after(error)
            call.in_doubt, call.problem = was_in_doubt or refusal.in_doubt, f"{host}: {error}"
            if isinstance(error, ActorFailedError | ActorStoppedError):
                call.crash = error
            if refusal.view is not None:
                views.adopt(refusal.view)
            raise refusal from None
        finally:
            del self._attempts[number]

    async def _check_attempts(self) -> None:
        """Find the attempts that were lost, for as long as there are requests.

        A timeout for each would be simpler, but would cancel every handler that takes longer.
        """
        while self._waiting or self._attempts or self._doubts_view:
            if self._doubts_view:
                self._doubts_view = False
                self.start_soon(self.views.refresh)
            newest = next(reversed(self._attempts), 0)
            await sleep(_CHECK_SECONDS)
            late: defaultdict[str, list[int]] = defaultdict(list)
            for number, (host, _) in self._attempts.items():
                if number <= newest:
                    late[host].append(number)
            for host, numbers in late.items():
                self.start_soon(self._check_host, host, numbers)
        self._is_checking = False

    async def _check_host(self, host: str, numbers: list[int]) -> None:
        """Give up the attempts that a host does not have, or whose entities have left it."""
        views, is_silent = self.views, False
        region = views.system.ref(Address(host, REGION))
        try:
            lost = await region.request(FindLost(numbers), timeout=_ANSWER_SECONDS)
        except RequestError as error:
            if isinstance(error, NotRunningError) and error.state in _STOPPING:
                return  # it has handed over, but finishes the requests in flight
            lost, is_silent = numbers, True
            await views.refresh()
        for number in filter(self._attempts.__contains__, lost):
            if not is_silent or views.placement.owner(self._attempts[number][1]) != host:
                views.system.outgoing.time_out(number)
