"""Errors between actors."""

from collections.abc import Iterator
from typing import Final

from kactors.errors import KactorsError
from kactors.runtime.frames import raising_module
from kactors.wire import EncodeError, remote_error, tag_of

TEXT_MAX: Final = 1000
"""Characters of an error's text that travel."""

#: The states in a `NotRunningError` by which senders decide. They cross the wire between releases,
#: so they must stay as they are.
HOST_SHUTTING_DOWN: Final = "shutting down"
ACTOR_ENDING: Final = "ending"


class ActorError(KactorsError):
    """Base of the errors of actors; never raised itself."""


class HandlerError(ActorError):
    """An actor class declares its handlers wrongly. No supervisor restarts it for that."""


class ReplyTypeWarning(ActorError, UserWarning):
    """A handler is annotated with another reply than the one that its request declares."""


class PolicyError(ActorError, ValueError):
    """A policy or a timing has an invalid value."""


class AddressError(ActorError, ValueError):
    """A text is not an address ``host/name``."""


class NameTakenError(ActorError):
    """Two actors of one host may not have the same name."""


class NotAliveError(ActorError):
    """An actor or a system was used after its end, or before its start."""


class GaveUpError(ActorError):
    """An actor failed too often in too short a time; its supervisor escalates the failure.

    An actor that can never work again may raise it itself, and is then not restarted.
    """

    #: Whether a supervisor has raised it; for the parent, that is a failure like any other.
    is_escalated = False


class KilledError(ActorError):
    """This instance of the actor was killed on request."""


class MailboxFullError(ActorError):
    """The mailbox of an actor with the policy `WhenFull.FAIL` was full, so the actor fails."""


class RequestError(ActorError):
    """A request got no response. Unless the subclass says otherwise, it may have been executed.

    This is the base of all errors of `Actor.request` other than the handler's own and invalid
    arguments.

    The cancellation of the caller is not a `RequestError`, so ``except RequestError`` does not
    catch it.

    Example:
        >>> from kactors.actors import Inspect, RequestError, World
        >>> async def ask(system, address):
        ...     try:
        ...         await system.ref(address).request(Inspect())
        ...     except RequestError as error:
        ...         return type(error).__name__
        >>> with World() as world:
        ...     host = world.add_host("a")
        ...     world.call("a", ask, "a/nobody"), world.call("a", ask, "nowhere/nobody")
        ('NoSuchActorError', 'DeadlineExceededError')
    """


class UnreadableAnswerError(RequestError):
    """The request was answered with something that cannot be decoded here."""


@remote_error("kactors.deadline-exceeded")
class DeadlineExceededError(RequestError):
    """No answer came in time; the request may or may not have been carried out.

    This is not a `TimeoutError`. It is raised for the request's own ``timeout``, and not when a
    cancel scope around the request expires.

    If an actor sends a request to another one while it serves a request, and gets no response in
    time, this error is returned to its own client, and the actor does not fail.

    Attributes:
        address: the actor that has not answered.
        tag: the tag of the request.
        seconds: the timeout.
    """

    address: str
    tag: str
    seconds: float

    def __str__(self) -> str:
        return (
            f"{self.address} has not answered {self.tag!r} within {self.seconds:g} s; "
            "whether it was carried out is unknown"
        )


@remote_error("kactors.life-over")
class LifeOverError(RequestError):
    """The receiving host crashed or restarted; it may have carried out the request or not.

    Only a transport with connections detects this, and only for requests that had been sent. Like
    `DeadlineExceededError`, it is returned to the client of an actor that does not catch it.
    """

    address: str

    def __str__(self) -> str:
        return (
            f"the connection to {self.address} is lost, and its actor is gone; "
            "whether the request was carried out is unknown"
        )


@remote_error("kactors.reset")
class ResetError(RequestError):
    """The fault `Reset` has broken the connection of a request in a simulated cluster."""

    address: str

    def __str__(self) -> str:
        return (
            f"the connection to {self.address} was reset; "
            "whether the request was carried out is unknown"
        )


@remote_error("kactors.no-such-actor")
class NoSuchActorError(RequestError):
    """No actor has that name there; nothing was carried out."""

    address: str

    def __str__(self) -> str:
        return f"no actor is at {self.address}: is it started, has it ended, and is the name right?"


@remote_error("kactors.not-running")
class NotRunningError(RequestError):
    """The actor is restarting or stopping; the request was not executed.

    Attributes:
        restarts: whether its supervisor starts it again; None if that is not known.
    """

    address: str
    state: str
    restarts: bool | None = None

    def __str__(self) -> str:
        if self.restarts is False:
            return f"{self.address} is {self.state} and is not restarted: nothing was executed"
        return f"{self.address} is {self.state}: try again later"


@remote_error("kactors.unhandled")
class UnhandledError(RequestError):
    """The actor serves no such request; nothing was carried out."""

    address: str
    tag: str

    def __str__(self) -> str:
        return f"{self.address} has no handler for {self.tag!r}: see its class"


@remote_error("kactors.unreadable")
class UnreadableError(RequestError):
    """The other side could not decode the request; nothing was carried out."""

    address: str
    problem: str

    def __str__(self) -> str:
        return f"{self.address} could not read the request: {self.problem}"


@remote_error("kactors.message-too-large")
class MessageTooLargeError(RequestError):
    """The request does not fit into one message; it was not sent, and nothing was carried out."""

    address: str
    tag: str
    size_bytes: int
    limit_bytes: int

    def __str__(self) -> str:
        return (
            f"{self.tag!r} for {self.address} has {self.size_bytes} bytes, and {self.limit_bytes} "
            "are allowed: ask for less at a time"
        )


@remote_error("kactors.answer-too-large")
class AnswerTooLargeError(RequestError):
    """The request was carried out, but its answer is larger than may be sent now."""

    address: str
    size_bytes: int
    limit_bytes: int

    def __str__(self) -> str:
        return (
            f"the answer of {self.address} has {self.size_bytes} bytes, and there is room for "
            f"{self.limit_bytes}: ask for less at a time"
        )


@remote_error("kactors.answer-gone")
class AnswerGoneError(RequestError):
    """A large answer was not fetched in time; the request was carried out."""

    number: int
    seconds: float

    def __str__(self) -> str:
        return (
            f"the answer to request {self.number} is not kept any more: a large answer has to be "
            f"fetched within {self.seconds:g} s, once"
        )


@remote_error("kactors.overloaded")
class OverloadedError(RequestError):
    """The actor serves as many requests as it may; nothing was carried out."""

    address: str
    limit: int

    def __str__(self) -> str:
        return f"{self.address} is serving {self.limit} requests already: try again later"


@remote_error("kactors.request-cycle")
class RequestCycleError(RequestError):
    """Serial actors wait for each other, so the request that has closed the cycle was refused.

    Like `DeadlineExceededError`, it is returned to the client of an actor that does not catch it.

    Attributes:
        cycle: the addresses of the actors; each waits for the next, and the last is the first.
    """

    cycle: tuple[str, ...]

    def __str__(self) -> str:
        return (
            f"requests wait for each other in a cycle, {' -> '.join(self.cycle)}: a serial actor "
            "handles nothing else while it waits, so use `send` or `start_soon` for one of them"
        )


@remote_error("kactors.actor-failed")
class ActorFailedError(RequestError):
    """The actor failed while it served the request, or a request of its own was refused.

    The handler may have done any part of its work. The original exception is not transferred.

    Attributes:
        address: the actor that has failed.
        problem: the class and the text of the exception.
        restarts: whether its supervisor starts it again; None if the actor has not ended, or if
            that is not known.
        interrupted: whether something else than this request has made the actor fail.
    """

    address: str
    problem: str
    restarts: bool | None = None
    interrupted: bool = False

    def __str__(self) -> str:
        return f"{self.address} failed while serving: {self.problem}{_outlook(self.restarts)}"


@remote_error("kactors.actor-stopped")
class ActorStoppedError(RequestError):
    """The actor was stopped, without having failed, while it served the request.

    The handler was cancelled, and may have done any part of its work.

    Attributes:
        restarts: whether its supervisor starts it again; None if that is not known.
    """

    address: str
    restarts: bool | None = None

    def __str__(self) -> str:
        return f"{self.address} was stopped while serving the request{_outlook(self.restarts)}"


def _outlook(restarts: bool | None) -> str:
    return "; it is not restarted" if restarts is False else ""


@remote_error("kactors.stream-broken")
class StreamBrokenError(RequestError):
    """A stream broke off; the events received so far are complete up to that point."""

    address: str
    problem: str

    def __str__(self) -> str:
        return f"the stream from {self.address} broke: {self.problem}"


NOT_EXECUTED: Final = (
    NoSuchActorError,
    NotRunningError,
    UnhandledError,
    UnreadableError,
    MessageTooLargeError,
    OverloadedError,
)


def as_own_error(address: str, error: Exception) -> Exception:
    """Return the error with which a handler answers, given the one that it has raised.

    The refusal of a request that the handler has made would tell its own client that nothing was
    executed, although the handler has run. A refusal that the actor raises itself is left alone.
    """
    if not isinstance(error, NOT_EXECUTED):
        return error
    module = raising_module(error)  # none if a callback has passed it to `PendingReply.refuse`
    was_received = module.startswith("kactors.actors.") if module else error.address != address
    return ActorFailedError(address, text_of(error)) if was_received else error


def travels(error: BaseException) -> bool:
    """Return whether an error was declared with `kactors.wire.remote_error`."""
    try:
        tag_of(type(error))
    except EncodeError:
        return False
    return True


_WITHOUT_ASYNCIO: Final = (
    "no running event loop",
    "trio.run received unrecognized yield message",
    "Not currently running on any asynchronous event loop",
    "unknown async library",
)
"""Parts of the errors of asyncio, trio, anyio and sniffio when asyncio is used without its loop."""

_ASYNCIO_REMEDY: Final = (
    "to use asyncio in an actor, open LiveWorld under asyncio.run; in a simulation or a guest run, "
    "set `uses_asyncio = True` in the actor's class"
)


def text_of(error: BaseException) -> str:
    """Return an error's class and text, on one line that can be encoded."""
    try:
        message = " ".join(str(error).split())
    except Exception:  # noqa: BLE001 - a mistake in `__str__` must not hide the error itself
        message = ""
    text = f"{type(error).__name__}: {message}" if message else type(error).__name__
    if any(sign in message for sign in _WITHOUT_ASYNCIO):
        text = f"{text[: TEXT_MAX // 2]} ({_ASYNCIO_REMEDY})"
    elif type(error) is AttributeError and error.name == "life" and hasattr(error.obj, "on_start"):
        text += " (an actor has no host or address in `__init__`: use `on_start`)"
    return text[:TEXT_MAX].encode(errors="replace").decode()


def leaves(error: BaseException) -> Iterator[BaseException]:
    """Yield the exceptions in a group, or the exception itself, in order."""
    if isinstance(error, BaseExceptionGroup):
        for part in error.exceptions:
            yield from leaves(part)
    else:
        yield error
