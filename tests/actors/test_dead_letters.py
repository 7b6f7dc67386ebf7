"""Messages without a receiver are counted, kept for a while, and in the trace."""

from kactors.actors import Inspect, SystemReport
from tests.actors.cast import Note, ask, small_world, tell
from tests.loops import every_world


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
