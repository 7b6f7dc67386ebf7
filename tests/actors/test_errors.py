"""Errors that travel arrive as they were; the others leave their text."""

import pickle

import pytest

from kactors.actors import errors
from kactors.actors.errors import (
    TEXT_MAX,
    ActorError,
    GaveUpError,
    RequestError,
    leaves,
    text_of,
    travels,
)
from kactors.programs.errors import NotSimulated
from kactors.storage.errors import WalCorruptError
from kactors.transport.streams import ConnectionRefused
from kactors.wire import FrameTooLarge, UnknownTag, decode, encode

TRAVELLING = [
    errors.DeadlineExceededError("b/x", "test.ask", 0.5),
    errors.NoSuchActorError("b/x"),
    errors.NotRunningError("b/x", "waiting to be restarted"),
    errors.UnhandledError("b/x", "test.ask"),
    errors.UnreadableError("b/x", "garbage"),
    errors.OverloadedError("b/x", 3),
    errors.ActorFailedError("b/x", "ValueError: no"),
    errors.ActorStoppedError("b/x"),
    errors.StreamBrokenError("b/x", "silence"),
]


@pytest.mark.parametrize("error", TRAVELLING, ids=lambda error: type(error).__name__)
def test_what_a_request_may_end_with_travels(error: RequestError) -> None:
    """It arrives as the same class with the same fields, and says where it comes from."""
    assert travels(error)

    arrived = decode(encode(error))

    assert type(arrived) is type(error)
    assert vars(arrived) == vars(error)
    assert "b/x" in str(error)


def test_every_error_of_the_layer_is_an_actor_error() -> None:
    found = [var for var in vars(errors).values() if isinstance(var, type)]
    mine = [error_class for error_class in found if error_class.__module__ == errors.__name__]

    assert len(mine) > 15
    assert all(issubclass(error_class, ActorError) for error_class in mine)


def test_an_undeclared_error_does_not_travel() -> None:
    class Special(errors.NoSuchActorError):
        """Not registered."""

    assert not travels(ValueError("no"))
    assert not travels(Special("b/x"))


@pytest.mark.parametrize(
    ("error", "text"),
    [
        (ValueError("on\n  one line"), "ValueError: on one line"),
        (ValueError(), "ValueError"),
        (ValueError("half \ud800 a character"), "ValueError: half ? a character"),
        (ValueError("x" * 5000), ("ValueError: " + "x" * 5000)[:TEXT_MAX]),
    ],
)
def test_the_text_of_an_error_can_always_travel(error: Exception, text: str) -> None:
    assert text_of(error) == text
    assert text_of(error).encode()


def test_leaves_of_nested_groups() -> None:
    one, two, three = ValueError(1), OSError(2), GaveUpError("3")
    group = ExceptionGroup("outer", [one, ExceptionGroup("inner", [two, three])])

    assert list(leaves(group)) == [one, two, three]
    assert list(leaves(one)) == [one]


@pytest.mark.parametrize(
    "error",
    [
        FrameTooLarge(2, limit_bytes=1),
        UnknownTag("tag"),
        NotSimulated("a feature"),
        WalCorruptError("log", 1, number=2, expected="a", found="b"),
        ConnectionRefused("nothing listens"),
        errors.DeadlineExceededError("b/x", "tag", 1.0),
    ],
)
def test_an_error_can_be_pickled_whatever_its_constructor_takes(error: Exception) -> None:
    copy = pickle.loads(pickle.dumps(error))
    assert (type(copy), str(copy), vars(copy)) == (type(error), str(error), vars(error))


class RefusedWithNumberError(ConnectionRefused):
    """Its number is not among its arguments."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.errno = 111


def test_a_pickled_error_keeps_the_errno_that_its_constructor_has_set() -> None:
    copy = pickle.loads(pickle.dumps(RefusedWithNumberError("closed")))
    assert (copy.errno, str(copy)) == (111, "closed")
