"""Nested tasks, timeouts, cancellation and queues, on asyncio's loop and on a simulated host."""

import asyncio
import contextvars
import itertools
import re
import selectors
import time  # noqa: TID251 - programs ask the machine, and get their host's answers

from tests.differential.harness import failure, on_host, split

VARIABLE = contextvars.ContextVar("variable", default=0)
LEAVES = split("""
    sleep(0); sleep($T); sleep($T); fail(); queue.put($T); queue.get(); event.wait()
    call(event.set); call(VARIABLE.set, $T); call(VARIABLE.get); call(cancel_last)
    call(lambda: current_task().cancelling())""")
BRANCHES = split("""
    wait_for($X, $T); wait_for($X, 0); within(timeout($T), $X); within(lock, $X)
    within(limit, $X); gather($X, $X); gather($X, $X, return_exceptions=True); group($X, $X)
    shield($X); both($X, $X); background($X); first($X, $X)""")
THREADS = split("""
    to_thread(VARIABLE.get); to_thread(int, 'x'); to_thread(time.sleep, 0.001)
    gather(to_thread(abs, -1), to_thread(abs, -2)); loop.run_in_executor(None, VARIABLE.get)
    to_thread(lambda: run_coroutine_threadsafe(sleep(0, 5), loop).result()); child()
    to_thread(lambda: run(sleep(0, 6))); to_thread(get_running_loop)
    both(to_thread(loop.call_soon_threadsafe, event.set), event.wait())""")

#: Timers that are closer than this may fire in one turn or in two, which is a race.
APART_SECONDS = 0.002


def generate(rng):
    def expression(depth):
        text = rng.choice(BRANCHES if depth and rng.random() < 0.8 else LEAVES)
        text = text.replace("$T", f"{rng.uniform(0.01, 1):.4f}")
        text = re.sub(r"\$X", lambda _: expression(depth - 1), text)
        return f"noted({rng.randrange(1000)}, lambda: {text})"

    while True:
        lines, loop = [expression(3) for _ in range(4)], JumpingLoop()
        loop.run(["sleep(0)", *lines])
        if not loop.had_close_timers:
            return [rng.choice(THREADS), *lines]


async def fail():
    raise ValueError


async def call(function, *arguments):
    return function(*arguments)


async def within(context, body):
    async with context:
        return await body


class OrderedSet(dict):
    """The part of a set that a task group needs."""

    add = dict.setdefault
    discard = dict.pop


async def group(*bodies):
    async with asyncio.TaskGroup() as tasks:
        tasks._tasks = OrderedSet()  # or their addresses would decide which is cancelled first
        for body in bodies:
            tasks.create_task(body)


async def both(body, cleanup):
    try:
        return await body
    finally:
        await cleanup


async def first(*bodies):
    tasks = list(map(asyncio.create_task, bodies))
    await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    return [task.cancel() for task in tasks]


async def child():
    return await (await asyncio.create_subprocess_exec("true")).wait()


async def execute(lines):
    loop, results, tasks = asyncio.get_running_loop(), [], []

    async def noted(label, body):
        try:
            value = await body()
        except BaseException as error:
            results.append((f"step() {label}", failure(error)))
            raise
        results.append((f"step() {label}", repr(value).partition(" at 0x")[0]))

    names = vars(asyncio) | globals() | {"noted": noted, "loop": loop, "time": time}
    names |= {"queue": asyncio.Queue(1), "event": asyncio.Event(), "limit": asyncio.Semaphore(2)}
    names["lock"] = asyncio.Lock()
    names["background"] = lambda body: call(tasks.append, asyncio.create_task(body))
    names["cancel_last"] = lambda: tasks[-1].cancel()  # noqa: PLW0108 - the last by then
    VARIABLE.set(1)
    await asyncio.gather(noted(lines[0], lambda: eval(lines[0], names)), return_exceptions=True)
    of_thread = results.pop()  # compared last, so that an accepted difference hides no other
    await loop.shutdown_default_executor()
    if isinstance(loop, JumpingLoop):
        loop.skip_waits()
    tasks += [asyncio.create_task(eval(line, names)) for line in lines[1:]]
    await asyncio.sleep(20)
    seen = [*results, of_thread]
    while rest := asyncio.all_tasks() - {asyncio.current_task()}:
        for task in rest:
            task.cancel()
        await asyncio.sleep(0)
    return seen


class JumpingLoop(asyncio.SelectorEventLoop):
    """asyncio's own loop, with a clock that can jump, so that a busy machine does no harm."""

    def __init__(self):
        super().__init__(selectors.SelectSelector())
        self.had_close_timers, self._now = False, 0.0

    def run(self, lines):
        try:
            return self.run_until_complete(execute(lines))
        finally:
            self.close()

    def skip_waits(self):
        self.time, self._selector.select = lambda: self._now, self._jump

    def _jump(self, seconds):
        times = sorted(timer.when() for timer in self._scheduled if not timer.cancelled())
        self.had_close_timers |= any(b - a < APART_SECONDS for a, b in itertools.pairwise(times))
        self._now += seconds
        return []


def real(lines, seed):
    return JumpingLoop().run(lines)


def simulated(lines, seed):
    return on_host(execute, lines, seed)


RUNNERS = [real, simulated]
