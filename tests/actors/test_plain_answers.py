"""Answers and events need not be messages."""

import dataclasses
from collections import defaultdict
from functools import partial
from pathlib import Path
from typing import Annotated, Any, TypedDict

import pytest

from kactors.actors import (
    Actor,
    ActorFailedError,
    Address,
    PendingReply,
    Request,
    StreamRequest,
    StreamWriter,
    System,
    message,
    serves,
    serves_later,
    streams,
)
from kactors.actors.errors import HandlerError
from kactors.actors.large_messages import ENVELOPE_BYTES_MAX
from tests.actors.cast import Note, ask, serve, small_world
from tests.loops import every_world

pytestmark = pytest.mark.slow


@dataclasses.dataclass
class Job:
    """Mutable, and with a field whose name shortcuts know."""

    body: int


class Totals(TypedDict):
    """A dict at run time."""

    jobs: int


Value = list[Job] | Totals | Note | bytes | float | None
VALUES: list[Any] = [None, 0, 0.5, [Job(1)], {"jobs": 1}, Note(1), bytes(ENVELOPE_BYTES_MAX), None]
WRONG: list[Any] = ["text", [defaultdict(int)]]


@message("test.plain.now")
class Now(Request[Value]):
    """Ask a plain handler for one of the values."""

    index: int


@message("test.plain.soon")
class Soon(Now):
    """Ask an async handler."""


@message("test.plain.later")
class Later(Now):
    """Ask a handler that answers through a `PendingReply`."""


@message("test.plain.all")
class All(StreamRequest[Value]):
    """Ask for all values."""


@message("test.plain.forgotten")
class Forgotten(Request["Note"]):
    """Ask a handler that forgets to return its answer."""


class Values(Actor):
    """Answers with values."""

    @serves
    def now(self, request: Now) -> Value:
        return [*VALUES, *WRONG][request.index]

    @serves
    async def soon(self, request: Soon) -> Value:
        return self.now(request)

    @serves_later
    def later(self, request: Later, reply: PendingReply[Value]) -> None:
        reply.answer(self.now(request))

    @streams
    async def all(self, _: All, out: StreamWriter[Value]) -> None:
        for value in VALUES:
            if not out.try_send(value):
                await out.send(value)

    @serves
    async def forgotten(self, _: Forgotten) -> Note:  # type: ignore[empty-body]
        pass


def assert_arrived(values: list[Any]) -> None:
    assert [(type(value), value) for value in values] == [(type(value), value) for value in VALUES]
    assert values[3][0] is not VALUES[3][0]


@every_world
@pytest.mark.parametrize("kind", [Now, Soon, Later])
def test_every_kind_of_handler_answers_with_copies_of_plain_values(kind: type[Now]) -> None:
    with small_world() as world:
        serve(world, Values)
        assert_arrived([ask(world, kind(index)) for index in range(len(VALUES))])


@every_world
def test_events_may_be_plain_values_and_none_does_not_end_a_stream() -> None:
    async def read(system: System) -> list[Any]:
        async with system.ref("b/server").open_stream(All()) as events:
            return [event async for event in events]

    with small_world() as world:
        serve(world, Values)
        assert_arrived(world.call("a", read))


@every_world
def test_a_callback_gets_plain_values() -> None:
    answers: dict[int, Any] = {}

    class Asker(Actor):
        async def on_start(self) -> None:
            for index in range(len(VALUES)):
                self.request_later(server, Now(index), partial(answers.__setitem__, index))

    with small_world() as world:
        server = Address("b", "server")
        serve(world, Values)
        serve(world, Asker, at="a/asker")
        world.run_for(1)
    assert_arrived([answers[index] for index in range(len(VALUES))])


@every_world
@pytest.mark.parametrize(
    ("question", "problem"),
    [
        (Forgotten(), "Forgotten is answered by Note, not by None"),
        (Now(-2), "not by str 'text'"),
        (Later(-2), "not by str 'text'"),
        (Soon(-1), "a defaultdict cannot be encoded"),
    ],
)
def test_an_answer_that_is_not_declared_or_would_change_fails_the_actor(
    question: Any, problem: str
) -> None:
    with small_world() as world:
        serve(world, Values)
        error = ask(world, question)
    assert isinstance(error, ActorFailedError)
    assert problem in str(error)


def test_the_declared_answer_may_be_annotated() -> None:
    @message("test.plain.size")
    class Size(Request[Annotated[int, "bytes"] | None]): ...

    class Sized(Actor):
        @serves
        def size(self, _: Size) -> int:
            return 1

    with small_world() as world:
        serve(world, Sized)
        assert ask(world, Size()) == 1


def test_an_answer_that_could_never_be_encoded_is_refused_with_its_handler() -> None:
    @message("test.plain.paths")
    class Paths(Request[list[Path] | None]): ...

    with pytest.raises(HandlerError, match="answered by a Path, which cannot be encoded"):

        class _Files(Actor):
            @serves
            def paths(self, _: Paths) -> list[Path]:
                return []
