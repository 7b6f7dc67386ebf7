"""Messages that are too large for one envelope: nobody fails, and what can arrive does."""

from typing import Any

import pytest

from kactors.actors import (
    Actor,
    AnswerGoneError,
    AnswerTooLargeError,
    DeadlineExceededError,
    MessageTooLargeError,
    Request,
    StreamRequest,
    StreamWriter,
    System,
    handles,
    large_messages,
    serves,
    serves_later,
    stream_reader,
    stream_writer,
    streams,
)
from kactors.actors import PendingReply as Waiting
from kactors.actors.large_messages import KEPT_SECONDS, FetchAnswer
from kactors.actors.shutdown import shut_down
from kactors.runtime import move_on_after, open_nursery, sleep
from kactors.transport.envelope import Envelope, Kind
from kactors.transport.link import LinkRule
from kactors.wire import Limits, message
from tests.actors.cast import LATENCY, Note, ask, serve, small_world, tell
from tests.loops import every_world

SMALL = Limits(size_bytes=50_000)


@message("test.bulk")
class Bulk:
    """Some bytes."""

    body: bytes


@message("test.ask-bulk")
class AskBulk(Request[Bulk]):
    """Ask for so many bytes; ``body`` may make the request itself large."""

    size: int
    how: str = "plain"
    body: bytes = b""


@message("test.stream-bulk")
class StreamBulk(StreamRequest[Bulk]):
    """Ask for events of these sizes."""

    sizes: tuple[int, ...]


def bulk(size: int) -> Bulk:
    """Return bytes of which no two places in a row are alike."""
    return Bulk(bytes(range(251)) * (size // 251) + bytes(size % 251))


class Bulky(Actor):
    """Answers with what is large."""

    def __init__(self) -> None:
        self.heard: list[int] = []

    @handles
    def hear(self, told: Bulk) -> None:
        """Keep its length."""
        self.heard.append(len(told.body))

    @serves_later
    def ask(self, request: AskBulk, asker: Waiting[Bulk]) -> None:
        """Answer later."""
        asker.answer(bulk(request.size))

    @streams
    async def stream(self, request: StreamBulk, out: StreamWriter[Bulk]) -> None:
        """Send events."""
        for size in request.sizes:
            await out.send(bulk(size))


class Plain(Bulky):
    """Answers from a plain handler."""

    @serves
    def ask(self, request: AskBulk) -> Bulk:  # type: ignore[override]
        """Answer."""
        return bulk(request.size)


class Patient(Bulky):
    """Answers from one that waits."""

    @serves
    async def ask(self, request: AskBulk) -> Bulk:  # type: ignore[override]
        """Answer."""
        await sleep(0.0)
        return bulk(request.size)


KINDS = pytest.mark.parametrize("kind", [Bulky, Plain, Patient])


@pytest.fixture
def small(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let 1,000 bytes be too large for an envelope, and 50,000 for anything."""
    monkeypatch.setattr(large_messages, "ENVELOPE_BYTES_MAX", 1_000)
    monkeypatch.setattr(stream_writer, "ENVELOPE_BYTES_MAX", 1_000)
    monkeypatch.setattr(stream_writer, "KEPT_BYTES_MAX", 800)
    monkeypatch.setattr(stream_reader, "GRANT_BYTES", 200)
    monkeypatch.setattr("kactors.actors.shortcuts.requests._BODY_BYTES_MAX", 500)
    monkeypatch.setattr(large_messages, "PART_BYTES", 300)
    monkeypatch.setattr(large_messages, "LARGE_LIMITS", SMALL)
    monkeypatch.setattr(large_messages, "KEPT_BYTES_MAX", 70_000)


def read(world: Any, sizes: tuple[int, ...]) -> list[int]:
    """Read a stream on host ``a``; return how long its events are."""

    async def reader(system: System) -> list[int]:
        found = []
        async with system.ref("b/server").open_stream(StreamBulk(sizes)) as stream:
            async for event in stream:
                assert event == bulk(len(event.body))
                found.append(len(event.body))
        return found

    result: list[int] = world.call("a", reader)
    return result


class TestAnswers:
    """Answers that no envelope holds."""

    @pytest.mark.slow
    @every_world
    @KINDS
    def test_an_answer_of_20_mb_arrives(self, kind: type[Bulky]) -> None:
        """In parts, from every kind of handler; nothing of it is kept."""
        world = small_world()
        serve(world, kind)

        assert ask(world, AskBulk(20_000_000)) == bulk(20_000_000)
        assert world.hosts["b"].system.large_answers.kept_bytes == 0
        assert world.hosts["b"].system.failures == 0

    @pytest.mark.slow
    @every_world
    @KINDS
    @pytest.mark.usefixtures("small")
    def test_an_answer_beyond_all_bounds_is_refused_to_its_asker_alone(
        self, kind: type[Bulky]
    ) -> None:
        """The actor lives, and serves the next."""
        world = small_world()
        lives = serve(world, kind)

        error = ask(world, AskBulk(60_000))

        assert isinstance(error, AnswerTooLargeError)
        assert "ask for less" in str(error)
        assert ask(world, AskBulk(40_000)) == bulk(40_000)
        assert len(lives) == 1

    @every_world
    @pytest.mark.usefixtures("small")
    def test_answers_that_nobody_fetches_are_bounded_and_forgotten(self) -> None:
        """A request that finds no room is refused; after a while there is room again."""
        world = small_world()
        serve(world)
        system = world.hosts["b"].system
        serve(world, Bulky, at="b/bulky")
        _lose(world, 1.0)
        ask(world, AskBulk(40_000), to="b/bulky", timeout=1.0)
        world.network.rules.clear("test")
        assert system.large_answers.kept_bytes > 40_000

        assert isinstance(ask(world, AskBulk(40_000), to="b/bulky"), AnswerTooLargeError)
        world.run_for(KEPT_SECONDS)

        assert ask(world, AskBulk(40_000), to="b/bulky") == bulk(40_000)

    @every_world
    def test_an_answer_is_handed_out_once_and_to_its_asker(self) -> None:
        """Any other requester gets the answer that it is not there."""
        world = small_world()

        async def fetch(system: System) -> None:
            async with system.ref("b/system").open_stream(FetchAnswer(7)) as stream:
                await stream.receive()

        with pytest.raises(AnswerGoneError, match="request 7"):
            world.call("a", fetch)

    @pytest.mark.slow
    @every_world
    @pytest.mark.usefixtures("small")
    def test_the_timeout_counts_anew_with_each_part(self) -> None:
        """So a slow link does not make a large answer impossible; silence ends the waiting."""
        world = small_world()
        serve(world, Plain)

        assert ask(world, AskBulk(40_000), timeout=5 * LATENCY) == bulk(40_000)

        world.network.on_delivered.append(lambda envelope: _cut_off(world, envelope))
        assert isinstance(ask(world, AskBulk(40_000), timeout=0.5), DeadlineExceededError)


def _lose(world: Any, share: float) -> None:
    world.network.rules.set("test", ["b"], ["a"], LinkRule(loss=share))


def _cut_off(world: Any, envelope: Envelope) -> None:
    """Cut the way back once the first part has come."""
    if envelope.kind is Kind.STREAM_EVENT:
        _lose(world, 1.0)


class TestRequests:
    """Requests that are too large for an envelope."""

    @every_world
    def test_a_request_beyond_an_envelope_is_refused_where_it_is_made(self) -> None:
        """With a name, a size and a remedy; the server hears nothing."""
        world = small_world()
        serve(world, Bulky)

        error = ask(world, AskBulk(1, body=bytes(9_000_000)))

        assert isinstance(error, MessageTooLargeError)
        assert "'test.ask-bulk' for b/server has 90000" in str(error)
        assert "8388608 are allowed: ask for less" in str(error)

    @every_world
    def test_a_one_way_message_beyond_an_envelope_is_a_dead_letter(self) -> None:
        """The sender goes on."""
        world = small_world()
        lives = serve(world, Bulky)

        tell(world, Bulk(bytes(9_000_000)), Bulk(b"after"))

        assert lives.last.heard == [5]
        assert world.hosts["a"].system.dead_letters.counts == {"too large": 1}


class TestEvents:
    """Events of streams."""

    @pytest.mark.slow
    @every_world
    def test_an_event_of_20_mb_arrives_between_others(self) -> None:
        world = small_world()
        serve(world, Bulky)

        assert read(world, (10, 20_000_000, 20)) == [10, 20_000_000, 20]

    @every_world
    @pytest.mark.usefixtures("small")
    def test_large_events_survive_a_network_that_loses_a_fifth(self) -> None:
        """Parts are sent again as events are."""
        world = small_world(seed=3)
        serve(world, Bulky)
        _lose(world, 0.2)

        assert read(world, (10_000, 1, 2_000, 700, 999)) == [10_000, 1, 2_000, 700, 999]

    @pytest.mark.slow
    @every_world
    @pytest.mark.usefixtures("small")
    def test_many_readers_of_one_large_event_take_turns(self) -> None:
        """One that reads nothing holds the others up for a while, and is then given up."""
        world = small_world()
        serve(world, Bulky)
        finished: list[int] = []

        async def reader(system: System, number: int) -> None:
            async with system.ref("b/server").open_stream(StreamBulk((20_000,))) as stream:
                if number < 4:
                    await sleep(1_000)
                finished.append(len((await stream.receive()).body))

        async def readers(system: System) -> None:
            async with open_nursery() as nursery:
                for number in range(20):
                    nursery.start_soon(reader, system, number)
                while len(finished) < 16:
                    await sleep(1.0)
                nursery.cancel_scope.cancel()

        world.call("a", readers)

        assert finished == [20_000] * 16
        assert world.time < 60

    @pytest.mark.slow
    @every_world
    def test_a_slow_reader_of_many_events_costs_a_bounded_number_of_bytes(self) -> None:
        """Events that it has not read are not sent, however many its window allows."""
        world = small_world()
        serve(world, Bulky)

        async def reader(system: System) -> int:
            async with system.ref("b/server").open_stream(StreamBulk((1_000_000,) * 30)) as stream:
                await sleep(10.0)
                kept = world.hosts["b"].system.streams.ends[0]
                assert (
                    sum(map(len, kept._unconfirmed_events))
                    < stream_writer.KEPT_BYTES_MAX + 1_000_100
                )
                return len([event async for event in stream])

        assert world.call("a", reader) == 30


def test_a_cancelled_large_event_does_not_damage_later_ones() -> None:
    large = bulk(stream_writer.ENVELOPE_BYTES_MAX)

    class Impatient(Actor):
        @streams
        async def stream(self, _: StreamBulk, out: StreamWriter[Any]) -> None:
            with move_on_after(1.0):
                await out.send(large)
            await out.send(Note(1))
            await out.send(large)

    async def reader(system: System) -> list[object]:
        async with system.ref("b/server").open_stream(StreamBulk(())) as events:
            await sleep(2.0)
            return [event async for event in events]

    world = small_world(timing=stream_writer.StreamTiming(window=2))
    serve(world, Impatient)

    assert world.call("a", reader) == [Note(1), large]


def test_a_shutdown_waits_until_a_large_answer_is_fetched() -> None:
    size = stream_writer.ENVELOPE_BYTES_MAX
    world = small_world(timing=stream_writer.StreamTiming(window=2))
    serve(world, Bulky)

    async def stop(_: System) -> None:
        await sleep(1.5 * LATENCY)
        await shut_down([world.hosts["b"]], 10.0)
        world.crash("b")

    world.hosts["b"].spawn(stop)

    assert ask(world, AskBulk(size)) == bulk(size)
