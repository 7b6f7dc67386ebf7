"""An entity that does whatever a test gives it to do."""

from itertools import count

from kactors.actors import Request, handles, message, serves
from kactors.entities import Undelivered
from kactors.entities.record import Record
from kactors.faults import At, ClockJump
from tests.entities.notebooks import Notebook, tables

_functions = {}
_numbers = count()


@message("tests.entities.run")
class Run(Request[None]):
    """Calls a function with the entity."""

    function: int


def run(function):
    number = next(_numbers)
    _functions[number] = function
    return Run(number)


def post(receiver, *messages, kind="Scripted"):
    """Return the request that makes an entity post some messages."""
    return run(lambda entity: [entity.entity(kind, receiver).post(one) for one in messages])


def publish(*events):
    return run(lambda entity: [entity.publish(event) for event in events])


class Scripted(Notebook):
    """Runs functions in a plain handler."""

    kind = "Scripted"

    @serves
    def run(self, request: Run) -> None:
        _functions[request.function](self)


class Careful(Scripted):
    """Notes the posts that come back."""

    @handles
    def take_back(self, notice: Undelivered) -> None:
        names = type(notice.message).__name__, type(notice.error).__name__
        self.state.lines.append(" ".join([notice.kind, notice.id, *names]))


def stored(site, entity_id="1"):
    """Return the record of an entity in the store; None if it has no row."""
    site.world.run_for(0.2)
    data = tables(site).data.get(f"Scripted:{entity_id}")
    return data and Record.decode(data)


def pass_five_minutes(site):
    for host in site.world.hosts:
        site.world.inject(ClockJump(host, 300, start=At(0)))
    site.world.run_for(3)
