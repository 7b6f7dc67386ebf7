"""Messages without a receiver are counted, kept for a while, and in the trace."""

from kactors.actors import (
    Actor,
    Inspect,
    PendingReply,
    Request,
    SystemReport,
    message,
    serves_later,
)
from tests.actors.cast import Note, ask, serve, small_world, tell
from tests.loops import every_world


@message("test.dead-letters.number")
class Number(Request[int]):
    """Asks for a plain value."""


@every_world
def test_only_the_latest_dead_letters_are_kept() -> None:
    world = small_world()

    tell(world, *(Note(number) for number in range(150)), to="b/nobody")

    report = ask(world, Inspect(), to="b/system")
    assert isinstance(report, SystemReport)
    assert report.dead_letters == {"no such actor": 150}
    assert len(report.latest_dead_letters) == 100


@every_world
def test_the_trace_shows_them() -> None:
    world = small_world(trace=True)

    tell(world, Note(1), to="b/nobody")

    assert world.recorder is not None
    found = [record for record in world.recorder.records if record.what == "dead-letter"]
    assert [(record.host, record.actor, dict(record.fields)) for record in found] == [
        ("b", "nobody", {"reason": "no such actor", "message": "test.note"})
    ]


def test_an_answer_that_is_a_plain_value_and_comes_too_late_is_not_called_unreadable() -> None:
    class Late(Actor):
        @serves_later
        def number(self, _: Number, reply: PendingReply[int]) -> None:
            self.after(1, reply.answer, 7)

    with small_world() as world:
        serve(world, Late)
        ask(world, Number(), timeout=0.5)
        world.run_for(1)

        assert [letter.tag for letter in world.hosts["a"].system.dead_letters.latest] == ["reply"]
