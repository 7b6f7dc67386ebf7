"""An entity for the tests, and a simulated world that runs it."""

from dataclasses import dataclass, field
from functools import partial
from typing import ClassVar

from kactors.actors import Request, World, handles, message, remote_error, serves
from kactors.entities import Entity, EntityClient, deploy_entities
from kactors.runtime import open_nursery, sleep

MEMBERS = ("a", "b", "c")
HOSTS = (*MEMBERS, "d")


@message("tests.entities.append")
class Append(Request[str]):
    """Appends a text after some seconds; the answer is the whole text."""

    text: str
    seconds: float = 0.0


@message("tests.entities.read")
class Read(Request[str]):
    """Asks for the whole text."""


@message("tests.entities.erase")
class Erase(Request[None]):
    """Removes a text, and is refused if that does not occur."""

    text: str


@message("tests.entities.note")
class Note:
    """Appends a text, without an answer."""

    text: str


@message("tests.entities.schedule")
class Schedule(Request[None]):
    """Sets a reminder for a note, or cancels it."""

    text: str
    after: float | None
    every: float | None = None


@remote_error("tests.entities.missing")
class Missing(Exception):
    """The text does not occur."""


@dataclass
class Page:
    """The state of a notebook."""

    lines: list[str] = field(default_factory=list)


class Notebook(Entity[Page]):
    """A list of texts."""

    @serves
    async def append(self, request: Append) -> str:
        self.state.lines.append(request.text)
        if request.seconds:
            await sleep(request.seconds)
        return "".join(self.state.lines)

    @serves
    def read(self, _: Read) -> str:
        return "".join(self.state.lines)

    @serves
    def erase(self, request: Erase) -> None:
        lines, self.state.lines = self.state.lines, []
        if request.text not in lines:
            raise Missing
        self.state.lines = [line for line in lines if line != request.text]

    @handles
    def note(self, note: Note) -> None:
        self.state.lines.append(note.text)

    @serves
    def schedule(self, request: Schedule) -> None:
        if request.after is None:
            self.cancel_reminder(request.text)
        else:
            self.remind(request.text, Note(request.text), request.after, every=request.every)


def deploy(world, kinds=(Notebook,), **options):
    for name in HOSTS:
        deploy_entities(world.add_host(name), kinds, MEMBERS, **options)


class Site:
    """Four hosts with entities, of which three are the Raft group, and a client."""

    #: The worlds that the present test has to close.
    worlds: ClassVar[list[World]] = []

    def __init__(self, kind=Notebook, observer=None, **options):
        self.world, self.kind = World(1, observer=observer), kind
        self.worlds.append(self.world)
        deploy(self.world, [kind], **options)
        self.client = EntityClient(self.world.add_host("client").system, MEMBERS)
        self.world.run_for(5)

    def run(self, async_fn, *args):
        async def call(_system):
            return await async_fn(*args)

        return self.world.call("client", call)

    def ask(self, request, entity_id="1", **options):
        return self.run(lambda: self.client.ref(self.kind, entity_id).request(request, **options))

    def active(self):
        """Return the hosts of the entities that are in memory, by their keys."""
        keys = {}
        for name, host in self.world.hosts.items():
            for actor in host.system.cells if host.machine.up else ():
                if actor.startswith("entities/") and ":" in actor:
                    keys.setdefault(actor.removeprefix("entities/"), []).append(name)
        return keys

    def host_of(self, entity_id="1"):
        self.ask(Read(), entity_id)
        [host] = self.active()[f"{self.kind.__name__}:{entity_id}"]
        return host


def tables(site):
    return site.world.hosts["a"].system.cells["entity-store"].actor.machine


def together(site, *calls):
    """Run some calls at the same time; return their results or errors."""
    results = [None] * len(calls)

    async def one(position):
        try:
            results[position] = await calls[position]()
        except Exception as error:  # noqa: BLE001 - the test looks at it
            results[position] = error

    async def everything():
        async with open_nursery() as nursery:
            for position in range(len(calls)):
                nursery.start_soon(one, position)

    site.run(everything)
    return results


def call(site, entity_id, request, **options):
    return partial(site.client.ref(site.kind, entity_id).request, request, **options)
