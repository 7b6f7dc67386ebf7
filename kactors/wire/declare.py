"""The decorators that declare the messages and errors which actors send to each other.

Actors exchange bytes, never objects of arbitrary classes. So a class must be declared before its
instances can be sent: `message` declares a class of messages, and `remote_error` an exception that
a handler raises and its caller, perhaps on another host, catches.

Both turn the annotations of the class into fields, as a dataclass does, and add it to a `Registry`
under a *tag*. The tag is a name such as ``"shop.order"``, which is sent with each encoded message,
so that the receiver can find the class. The type of each field needs a *wire form*, which means
that `kactors.wire` can encode it.
"""

import dataclasses
from collections.abc import Callable
from types import MethodDescriptorType, WrapperDescriptorType
from typing import Any, cast, dataclass_transform

import attrs

from kactors.errors import reduce_error
from kactors.wire.as_dataclass import define
from kactors.wire.class_names import mention
from kactors.wire.errors import DeclarationError
from kactors.wire.registry import REGISTRY, Registry
from kactors.wire.sharing import allow_sharing


@dataclass_transform(frozen_default=True, field_specifiers=(attrs.field, dataclasses.field))
def message[T](
    tag: str, *, registry: Registry = REGISTRY, shared: bool = False, kw_only: bool = False
) -> Callable[[type[T]], type[T]]:
    """Declare a class as a message: frozen, with slots, and identified by ``tag``.

    It behaves as a frozen dataclass. A mutable default is copied for each message, and
    ``__post_init__`` also checks the messages that arrive.

    Fields with defaults may be added later, at the end: old readers ignore them, and new readers
    use the defaults if they are missing. Any other change (another order, another type, a removed
    field) makes it another message, which needs another tag.

    Args:
        tag: the name in encoded messages, which must not change when the class is moved or renamed.
        registry: another registry, for tests with two versions of a program.
        shared: whether receivers in the same process may get the sender's object
            (`kactors.wire.sharing`); then its fields must not be changed.
        kw_only: whether the constructor takes the class's own fields by name only.

    Raises:
        DeclarationError: the tag is taken, or a field has no wire form.

    Example:
        >>> from kactors.actors import decode, encode, message
        >>> @message("example.greet")
        ... class Greet:
        ...     whom: str
        ...     times: int = 1
        >>> decode(encode(Greet("world", times=2)))
        Greet(whom='world', times=2)
    """
    _require_tag(tag, "message")

    def declare_message(cls: type[T]) -> type[T]:
        # `define` returns a new class, because slots cannot be added to an existing one.
        frozen: type[T] = define(cls, frozen=True, slots=True, weakref_slot=False, kw_only=kw_only)
        registry.add(frozen, tag)
        # A base such as `Request[list[Job]]` names the type of the response. `mention` records the
        # classes in it that have no tag, such as a dataclass `Job`, so that the decoder of a
        # response finds them by their names.
        for base in vars(cls).get("__orig_bases__", ()):
            mention(base, registry.is_message)
        if shared:
            allow_sharing(frozen)
        return frozen

    return declare_message


@dataclass_transform(field_specifiers=(attrs.field, dataclasses.field))
def remote_error[E: Exception](
    tag: str, *, registry: Registry = REGISTRY
) -> Callable[[type[E]], type[E]]:
    """Declare an exception that is sent like a message, and raised with the same class.

    Its text consists of the first line of its docstring and its fields, unless it has a
    ``__str__``.

    Args:
        tag: the name in encoded messages, which must not change when the class is moved or renamed.
        registry: another registry, for tests with two versions of a program.

    Raises:
        DeclarationError: the tag is taken, a field has no wire form, or the class is not an
            exception.

    Example:
        >>> from kactors.actors import remote_error
        >>> @remote_error("example.not-leader")
        ... class NotLeader(Exception):
        ...     '''Only the leader accepts proposals.'''
        ...
        ...     leader_hint: str | None
        >>> str(NotLeader("etcd-1"))
        "Only the leader accepts proposals (leader_hint='etcd-1')"
    """
    _require_tag(tag, "remote_error")

    def declare_error(cls: type[E]) -> type[E]:
        if not issubclass(cls, Exception):
            raise DeclarationError(f"{cls.__qualname__} is not an exception: use @message")
        exception: Any = define(cls, slots=False, auto_exc=True)
        # Methods of these two types are written in C, so the user's class has not overridden them.
        has_builtin_reduce = isinstance(exception.__reduce__, MethodDescriptorType)
        has_builtin_str = isinstance(exception.__str__, WrapperDescriptorType)
        for field in attrs.fields(exception):
            if field.kw_only and has_builtin_reduce:
                # `pickle` and `copy` would pass this field by position, which fails.
                exception.__reduce__ = reduce_error
            if field.name == "args":
                # `BaseException.args` is set to the values of all fields. A plain class attribute
                # hides it, so that the user's field of this name keeps its own value.
                exception.args = ()
        if has_builtin_str:
            exception.__str__ = _describe_error
        registry.add(exception, tag)
        return cast("type[E]", exception)

    return declare_error


def evolve[T](message: T, /, **changes: Any) -> T:
    """Return a copy of a message with some fields changed.

    It is equivalent to `dataclasses.replace`.
    """
    copy: Callable[..., T] = attrs.evolve  # The type checker does not know that T is of attrs.
    return copy(message, **changes)


def _require_tag(tag: object, decorator: str) -> None:
    """Reject a decorator without parentheses, which gets the class in place of the tag."""
    if not isinstance(tag, str):
        raise DeclarationError(f'@{decorator} needs a tag, as in @{decorator}("shop.order")')


def _describe_error(error: attrs.AttrsInstance) -> str:
    """Return the text of a remote error: the first line of its docstring, and its fields."""
    summary = (type(error).__doc__ or type(error).__name__).strip().partition("\n")[0]
    fields = ", ".join(
        f"{attribute.name}={getattr(error, attribute.name)!r}"
        for attribute in attrs.fields(type(error))
        if attribute.repr
    )
    return f"{summary.rstrip('.')} ({fields})" if fields else summary
