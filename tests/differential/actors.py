"""Actor programs in LiveWorld on asyncio and on trio, and in World with and without a loop."""

import asyncio
import re

import trio  # noqa: TID251 - it is one of the originals

from kactors import actors, runtime
from kactors.actors import Actor, LiveWorld, Request, World, handles, message, serves, streams
from tests.differential.harness import draw, failure, split

WORDS = {
    "A": ["a/x", "a/x", "b/y", "a/x/kid"],
    "VERB": ["tell", "tell_async", "ask", "ask_async"],
    "END": ["stop", "fail", "fail_task", "fail_timer", "stop_child", "kill"],
    "ACT": ["add", "add", "spawn", "refuse"],
}
TEMPLATES = split("""
    $VERB $A $ACT; $VERB $A add; $VERB $A $END; $VERB $A $END; ask a/x spawn
    ask_async $A wait; tell_async $A wait; release; cancel; ask $A watch $A; ask $A unwatch $A
    ask_async $A relay $A $ACT; ask_async $A relay $A wait; ask_async $A relay $A $END
    stream $A add; stream $A wait; stream $A $END; enqueue $A add; ask $A forward $A
    $VERB a/x $END + $VERB a/x add; $VERB b/y add + $VERB b/y $END""")
RACE = re.compile(
    r"\+"  # two orders at once
    r"|relay \S+ (stop|fail|kill|spawn)"  # an actor may end while it waits for an answer
    r"|tell_async \S+ wait;.*;release"  # orders queue in a mailbox, and are released at once
)


def generate(rng):
    setup = rng.choice(["PERMANENT", "TRANSIENT", "TEMPORARY"]) + rng.choice(["", " ordered"])
    return [setup, "ask a/x spawn", *draw(rng, TEMPLATES, WORDS, 10)]


def has_races(lines):
    return bool(RACE.search(";".join(lines)))


def declare(name, *bases):
    return message(f"differential.{name}")(
        type(name, bases, {"__annotations__": {"words": list[str]}})
    )


Tell, TellAsync = declare("Tell"), declare("TellAsync")
Ask, AskAsync = declare("Ask", Request), declare("AskAsync", Request)
Stream = declare("Stream", actors.StreamRequest)


@actors.remote_error("differential.refused")
class Refused(Exception):
    """A declared error."""


class Subject(Actor):
    """Does what it is told, and counts that; a subclass for each run sets `run`."""

    count = 0

    async def on_start(self):
        self.run.note(self.name, "started")

    async def on_stop(self):
        self.run.note(self.name, "stopped")

    def on_down(self, address, reason):
        self.run.note(f"{self.name} on_down {address}", reason.partition(":")[0])

    def act(self, verb, target=None):
        self.count += 1
        match verb:
            case "fail":
                raise ValueError
            case "refuse":
                raise Refused
            case "stop":
                self.stop()
            case "kill":
                self.run.world.hosts[self.host.name].system.kill(self.name, "test")
            case "fail_task":
                self.start_soon(self.act_async, "fail")
            case "fail_timer":
                self.after(0, self.act, "fail")
            case "spawn":
                self.spawn(self.run.factory, "kid")
            case "stop_child":
                self.stop_child("kid")
            case "watch":
                self.watch(target)
            case "unwatch":
                self.unwatch(target)
            case "forward":
                self.send(target, Tell(["add"]))
        return self.count

    async def act_async(self, verb, *rest):
        if verb == "relay":
            return await self.request(rest[0], AskAsync(list(rest[1:])))
        if verb == "wait":
            await self.run.gate.wait()
            return -1
        return self.act(verb, *rest)

    @handles
    def tell(self, order: Tell):
        self.act(*order.words)

    @handles
    async def tell_async(self, order: TellAsync):
        await self.act_async(*order.words)

    @serves
    def ask(self, order: Ask):
        return self.act(*order.words)

    @serves
    async def ask_async(self, order: AskAsync):
        return await self.act_async(*order.words)

    @streams
    async def stream(self, order: Stream, out):
        await out.send(0)
        await out.send(await self.act_async(*order.words))


class Run:
    """One run of a program; ``settle`` waits until all that a line has caused is done."""

    def __init__(self, world, lines, settle, uses_asyncio=None):
        self.world, self.lines, self.settle = world, lines, settle
        self.events, self.scopes, self.gate = [], [], runtime.Event()
        condition = actors.RestartCondition[lines[0].split()[0]]
        settings = {
            "restart_policy": actors.RestartPolicy(condition, intensity=99, backoff=0),
            "mailbox": actors.MailboxPolicy(ordered="ordered" in lines[0]),
            "uses_asyncio": uses_asyncio,
        }
        self.factory = type("Configured", (Subject,), {"run": self, **settings})
        world.add_host("a").deploy(self.factory, "x")
        world.add_host("b").deploy(self.factory, "y")
        world.add_host("client")

    def note(self, who, what):
        self.events.append((who, what))

    async def order(self, system, text, task_status):
        verb, target, *words = text.split()
        ref = system.ref(target)
        task_status.started()
        with runtime.cancel_scope() as scope:
            self.scopes.append(scope)
            try:
                if verb == "stream":
                    async with ref.open_stream(Stream(words)) as events:
                        async for event in events:
                            self.note(text, event)
                elif verb == "enqueue":
                    self.note(text, await ref.enqueue(Tell(words)))
                elif verb.startswith("ask"):
                    self.note(text, await ref.request((Ask if verb == "ask" else AskAsync)(words)))
                else:
                    ref.send((Tell if verb == "tell" else TellAsync)(words))
            except (actors.RequestError, Refused) as error:
                self.note(text, failure(error))

    async def drive(self, system):
        results = []
        await self.settle()
        async with runtime.open_nursery() as nursery:
            for line in self.lines[1:]:
                self.events.clear()
                if line == "release":
                    self.gate.set()
                    self.gate = runtime.Event()
                elif line == "cancel":
                    while self.scopes:
                        self.scopes.pop().cancel()
                else:
                    for text in line.split(" + "):
                        await nursery.start(self.order, system, text)
                await self.settle()
                results.append((line, sorted(self.events, key=str)))
            nursery.cancel_scope.cancel()
        self.gate.set()
        return results


async def turns():
    for _ in range(50):
        await runtime.checkpoint()


async def live(lines, seed):
    async with LiveWorld(seed, shutdown_seconds=0.1) as world:
        return await world.call("client", Run(world, lines, turns).drive)


def on_asyncio(lines, seed):
    return asyncio.run(live(lines, seed))


def on_trio(lines, seed):
    # trio shuffles its tasks, so with races it has no result that could be repeated.
    return None if has_races(lines) else trio.run(live, lines, seed)


def simulated(lines, seed, uses_asyncio=False):
    with World(seed) as world:
        run = Run(world, lines, lambda: runtime.sleep(0.5), uses_asyncio)
        return world.call("client", run.drive)


def simulated_loop(lines, seed):
    return simulated(lines, seed, uses_asyncio=True)


RUNNERS = [on_asyncio, simulated, simulated_loop, on_trio]
