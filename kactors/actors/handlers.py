"""Handlers: the decorators by which an actor class declares the messages that it takes.

Handlers are found by the type of their first argument. There are three kinds: `handles` for
one-way messages, `serves` for requests, `streams` for requests that are answered by many
events. `serves_later` is `serves` for handlers that respond after they have returned. Methods may
have any name. A subclass that overrides a handler need not mark it again.
"""

import inspect
from collections.abc import Callable, Coroutine, Mapping
from enum import Enum
from functools import partial
from types import SimpleNamespace, UnionType
from typing import Any, Final, Union, get_args, get_origin, get_type_hints
from weakref import WeakKeyDictionary

from kactors.actors.errors import HandlerError
from kactors.actors.reply_types import check_reply_type
from kactors.actors.request import Request, StreamRequest
from kactors.interpreter import classes
from kactors.wire import EncodeError, tag_of

_MARK: Final = "__kactors_handler__"
_CHECKED: Final = "__kactors_reply_checked__"
_collected: WeakKeyDictionary[type, Mapping[type, "Handler"]] = WeakKeyDictionary()


class HandlerKind(Enum):
    """The kind of a handler's answer: nothing, one message, a stream."""

    HANDLES = "handles"
    SERVES = "serves"
    SERVES_LATER = "serves later"
    STREAMS = "streams"

    @property
    def answers_with(self) -> "HandlerKind":
        """The handler's kind for callers, to whom a deferred reply is an ordinary one."""
        return HandlerKind.SERVES if self is HandlerKind.SERVES_LATER else self


@classes.frozen
class Handler:
    """One handler of an actor class.

    Attributes:
        method: the name of the method, which is looked up when an instance is bound.
        kind: whether it returns nothing, a reply or a stream.
        is_async: whether it is a coroutine function.
        wants_sender: whether it takes the sender's address as second argument.
    """

    method: str
    kind: HandlerKind
    is_async: bool
    wants_sender: bool


def handles[FunctionT: Callable[..., Any]](function: FunctionT) -> FunctionT:
    """Mark a method ``(self, message[, sender])`` as taking one-way messages.

    The annotation of its first argument decides which messages it gets. They are handled one at a
    time, in the order of their arrival, even if the method is ``async``. It has no deadline, and is
    cancelled only when the actor stops or fails.

    Nobody waits for an answer, so any exception makes the actor fail, even a `remote_error`. The
    message is not handled again after the restart.

    Example:
        >>> from kactors.actors import Actor, World, handles, message
        >>> @message("example.note")
        ... class Note:
        ...     text: str
        >>> class Printer(Actor):
        ...     @handles
        ...     def note(self, note: Note) -> None:
        ...         print(note.text)
        >>> async def send_note(system):
        ...     system.ref("a/printer").send(Note("hello"))
        >>> with World() as world:
        ...     world.add_host("a").deploy(Printer, "printer")
        ...     world.call("a", send_note)
        ...     world.run_for(1)
        hello
    """
    setattr(function, _MARK, HandlerKind.HANDLES)
    return function


def serves[FunctionT: Callable[..., Any]](function: FunctionT) -> FunctionT:
    """Mark a method ``(self, request[, sender]) -> answer`` as serving requests.

    The annotation of its first argument, a subclass of `Request`, decides which requests it gets.
    An ``async`` one runs as a task of its own and interleaves with others where it waits; a
    synchronous one runs to completion before anything else happens to the actor.

    An ``async`` handler is cancelled at an ``await`` when the request's deadline passes or its
    caller is cancelled. That is no failure: the actor keeps running, with whatever the handler has
    changed so far. So change state that belongs together without an ``await`` in between, or use
    `Actor.start_soon` for work that must be completed. ``finally`` blocks run, but an ``await`` in
    them needs a `kactors.runtime.cancel_scope` with ``shield=True``.

    A `remote_error` that the handler raises is raised in the caller, and the actor keeps running.
    Any other exception makes the actor fail, and the caller gets `ActorFailedError`. That includes
    a subclass of a remote error that is not declared itself, an exception group from a nursery, and
    the `kactors.runtime.TooSlowError` of a timeout.

    A method of the wrong form is reported by a `HandlerError`, at the latest when the actor starts.

    Example:
        >>> from kactors.actors import Actor, Request, World, message, serves
        >>> @message("example.square")
        ... class Square(Request[int]):
        ...     number: int
        >>> class Calculator(Actor):
        ...     @serves
        ...     def square(self, request: Square) -> int:
        ...         return request.number**2
        >>> with World() as world:
        ...     world.add_host("a").deploy(Calculator, "calculator")
        ...     world.call("a", lambda system: system.ref("a/calculator").request(Square(7)))
        49
    """
    setattr(function, _MARK, HandlerKind.SERVES)
    return function


def serves_later[FunctionT: Callable[..., Any]](function: FunctionT) -> FunctionT:
    """Mark a plain method ``(self, request, reply) -> None`` as answering requests later.

    The handler keeps the `kactors.actors.pending_reply.PendingReply` until the answer is known.
    That saves the task of an ``async`` handler, and with it the handling of the request's deadline
    and cancellation: both are ignored. Use it for work that cannot be cancelled anyway, such as
    entries appended to a log.
    """
    setattr(function, _MARK, HandlerKind.SERVES_LATER)
    return function


def streams[FunctionT: Callable[..., Any]](function: FunctionT) -> FunctionT:
    """Mark ``async (self, request, out)`` as serving a stream of events into ``out``.

    ``out`` is a `StreamWriter`, and the stream ends when the handler returns. The handler has no
    deadline. It is cancelled when the reader leaves or is lost, and when the actor ends. Exceptions
    are treated as by `serves`, and reach the reader after the events that were sent before. Only
    events that the network has lost by then are missing, because they are not sent again.
    `StreamReader` has an example.
    """
    setattr(function, _MARK, HandlerKind.STREAMS)
    return function


def check_reply_types(actor_class: type) -> None:
    """Check the replies of the handlers that a class itself defines; see `check_reply_type`."""
    marked = _marked_names(actor_class)
    for name, function in vars(actor_class).items():
        if name in marked and inspect.isfunction(function) and not hasattr(function, _CHECKED):
            kind = _mark_of_method(actor_class, name)
            if kind not in (None, HandlerKind.HANDLES) and check_reply_type(
                function,
                f"{actor_class.__qualname__}.{name}",
                returns_reply=kind is HandlerKind.SERVES,
            ):
                setattr(function, _CHECKED, True)


def check_hooks(actor_class: type) -> None:
    """Refuse an async method that is called as a plain one, unless it handles messages."""
    for name in ("admit", "on_down"):
        is_async = inspect.iscoroutinefunction(getattr(actor_class, name))
        if is_async and not is_handler(actor_class, name):
            raise HandlerError(
                f"{actor_class.__qualname__}.{name} is async, so it would never run: make it a "
                "plain method, and use `self.start_soon` for work that waits"
            )


def is_handler(actor_class: type, name: str) -> bool:
    """Return whether a method handles messages, whatever else its name may mean."""
    return _mark_of_method(actor_class, name) is not None


def hook_of(actor: object, name: str) -> Callable[[], Coroutine[Any, Any, None]]:
    """Return an actor's ``on_start`` or ``on_stop``; an empty one if a handler has that name."""
    hook = _do_nothing if is_handler(type(actor), name) else getattr(actor, name)
    return hook if inspect.iscoroutinefunction(hook) else partial(_call_plain_hook, hook)


async def _call_plain_hook(hook: Callable[[], object]) -> None:
    if inspect.isawaitable(result := hook()):
        await result


async def _do_nothing() -> None:
    pass


def handlers_of(actor_class: type) -> Mapping[type, Handler]:
    """Collect the handlers of an actor class and its bases, by message type.

    Raises:
        HandlerError: a handler has another form than its kind asks for, its first argument is
            not annotated with messages, or two handlers take the same message.
    """
    known = _collected.get(actor_class)
    if known is None:
        known = _collected[actor_class] = frozendict(_collect_handlers(actor_class))
    return known


def _collect_handlers(actor_class: type) -> dict[type, Handler]:
    for base in actor_class.__mro__:  # mixins, and annotations that could not be read at first
        check_reply_types(base)
    by_type: dict[type, Handler] = {}
    for name in sorted(_marked_names(actor_class)):
        kind = _mark_of_method(actor_class, name)
        function = inspect.unwrap(_function_of(getattr(actor_class, name)), stop=inspect.isfunction)
        is_static = isinstance(inspect.getattr_static(actor_class, name), staticmethod)
        if kind is None or not inspect.isfunction(function):
            continue
        handler_name = f"{actor_class.__qualname__}.{name}"
        parameters = [
            parameter.name
            for parameter in inspect.signature(function).parameters.values()
            if parameter.kind is not parameter.KEYWORD_ONLY or parameter.default is parameter.empty
        ][0 if is_static else 1 :]
        handler = Handler(
            name, kind, inspect.iscoroutinefunction(function), wants_sender=len(parameters) == 2
        )
        _check_form(handler, function, len(parameters), handler_name)
        for message_type in _message_types(
            _annotation_of(function, parameters[0], handler_name), handler_name
        ):
            _check_type(message_type, kind, handler_name)
            if message_type in by_type:
                other = by_type[message_type].method
                raise HandlerError(
                    f"{handler_name} and {other} both take {message_type.__qualname__}: "
                    "keep one handler for each type of message"
                )
            by_type[message_type] = handler
    return by_type


def _marked_names(actor_class: type) -> set[str]:
    """Return the names of the members that have a mark, in a class or in one of its bases."""
    return {
        name
        for base in actor_class.__mro__[:-1]
        for name, member in vars(base).items()
        if _mark_of(member) is not None
    }


def _function_of(member: Any) -> Any:
    return getattr(member, "__func__", member)


def _mark_of(member: object) -> object:
    """Return the mark, whether it was put above or below `staticmethod` or `classmethod`."""
    return getattr(member, _MARK, None) or getattr(_function_of(member), _MARK, None)


def _mark_of_method(actor_class: type, name: str) -> HandlerKind | None:
    """Return the mark of a method, or of the one that it overrides."""
    for base in actor_class.__mro__:
        kind = _mark_of(member) if (member := vars(base).get(name)) is not None else None
        if kind is not None:
            return HandlerKind(kind)
    return None


def _check_form(
    handler: Handler, function: Callable[..., Any], parameters: int, handler_name: str
) -> None:
    if not 1 <= parameters <= 2:
        raise HandlerError(f"{handler_name} takes {parameters} arguments besides self, not 1 or 2")
    if handler.kind is HandlerKind.STREAMS and not (handler.is_async and parameters == 2):
        raise HandlerError(f"{handler_name} must be async and take (self, request, out)")
    if handler.kind is HandlerKind.SERVES_LATER and (handler.is_async or parameters != 2):
        raise HandlerError(
            f"{handler_name} must not be async, and must take (self, request, reply)"
        )
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise HandlerError(f"{handler_name} yields, which is never read: put events into a stream")


def _annotation_of(function: Callable[..., Any], parameter: str, handler_name: str) -> Any:
    # Only this one is read, because the others may name what only type checkers import.
    hints = {name: hint for name, hint in function.__annotations__.items() if name == parameter}
    holder = SimpleNamespace(__annotations__=hints, __wrapped__=function)
    try:
        return get_type_hints(holder).get(parameter)
    except NameError as error:
        raise HandlerError(
            f"{handler_name}: the annotation of {parameter!r} cannot be read: {error}"
        ) from error


def _message_types(annotation: Any, handler_name: str) -> tuple[type, ...]:
    if get_origin(annotation) in {Union, UnionType}:
        return tuple(
            kind for part in get_args(annotation) for kind in _message_types(part, handler_name)
        )
    if isinstance(annotation, type):
        return (annotation,)
    raise HandlerError(
        f"{handler_name}: its first argument is annotated {annotation!r}; "
        "name the message class it takes"
    )


def _check_type(message_type: type, kind: HandlerKind, handler_name: str) -> None:
    try:
        tag_of(message_type)
    except EncodeError as error:
        raise HandlerError(f"{handler_name} takes a type that is not a message: {error}") from error
    base = {HandlerKind.SERVES: Request, HandlerKind.STREAMS: StreamRequest}.get(kind.answers_with)
    if base is not None and not issubclass(message_type, base):
        raise HandlerError(
            f"{handler_name} takes {message_type.__qualname__}, which is not a {base.__name__}: "
            f"derive it from {base.__name__}[...], or mark the method otherwise"
        )
