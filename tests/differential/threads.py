"""Threads, locks and pools. One thread acts at a time, so no result depends on the schedule."""

from tests.differential.harness import draw, split
from tests.differential.scripts import runners

DEFINITIONS = """
import _thread
main, threads, gates = threading.main_thread(), {}, {}
lock, rlock, local = threading.Lock(), threading.RLock(), threading.local()
semaphore, event = threading.BoundedSemaphore(2), threading.Event()
condition = threading.Condition(rlock)

def me():
    own = threading.current_thread()
    return own.name, own.daemon, own is main, own.ident == threading.get_ident(), main.is_alive()

def make(key, body, **options):
    if key not in threads:
        gate = gates[key] = threading.Event()
        def work():
            gate.wait()
            say(key, body())
        threads[key] = threading.Thread(target=work, **options)
        return threads[key].name

def start(key, body, **options):
    make(key, body, **options)
    threads[key].start()

def finish(key):
    if threads[key].ident is not None:
        gates[key].set()
    threads[key].join()

def elsewhere(function):
    results = []
    thread = threading.Thread(target=lambda: results.append(attempt(function)))
    thread.start()
    thread.join()
    return results

def chain(count):
    say("tick", count, me())
    if count:
        timer = threading.Timer(0.001, chain, [count - 1])
        timer.start()

def outlive(ticks):
    main.join()
    for key, thread in threads.items():
        if thread.is_alive() and not thread.daemon:
            finish(key)
    chain(ticks)

def handed_over(acquire, release):
    if not acquire(False):
        return "busy"
    results, thread = [], threading.Thread(target=lambda: results.append((acquire(), release())))
    thread.start()
    thread.join(0.001)
    before = list(results)
    release()
    thread.join()
    return before, results

def plain_thread():
    done = threading.Event()
    number = _thread.start_new_thread(done.set, ())
    return done.wait(), number != threading.get_ident()

def cancelled_timer():
    timer = threading.Timer(40, fail)
    timer.start()
    timer.cancel()
    timer.join()
    return timer.is_alive()

def full_pool(pool, size, cancel):
    barrier, gate = threading.Barrier(size + 1), threading.Event()
    def work():
        barrier.wait()
        gate.wait()
        return threading.current_thread().name
    busy = [pool.submit(work) for _ in range(size)]
    barrier.wait()
    late = pool.submit(int)
    before = attempt(lambda: late.result(0.001))
    pool.shutdown(wait=False, cancel_futures=cancel)
    gate.set()
    pool.shutdown()
    names = sorted(job.result() for job in busy)
    return before, names, late.cancelled(), attempt(lambda: pool.submit(int))

async def on_default_executor(pool):
    loop, gate = asyncio.get_running_loop(), threading.Event()
    if pool:
        loop.set_default_executor(pool)
    first = await asyncio.to_thread(me)
    stuck = [loop.run_in_executor(None, gate.wait) for _ in range(40)]
    done, _ = await asyncio.wait([loop.run_in_executor(None, int)], timeout=0.001)
    gate.set()
    await loop.shutdown_default_executor()
    return first, len(done), attempt(lambda: loop.run_in_executor(None, int))
"""

ACTIONS = split("""
me(); lock.acquire($WAIT); lock.release(); lock.locked(); rlock.acquire($WAIT); rlock.release()
semaphore.acquire(timeout=0.001); semaphore.release(); event.set(); event.wait(0.001)
condition.wait(0.001); condition.notify(); setattr(local, 'x', $SIZE); local.x
main.join(0.001); threads['$KEY'].join($TIMEOUT); threads['$KEY'].is_alive()
sorted(thread.name for thread in threading.enumerate()); threading.active_count()
""")
TEMPLATES = [
    *ACTIONS,
    *(f"elsewhere(lambda: {action})" for action in ACTIONS if "rlock.acquire" not in action),
    *split("""
    make('$KEY', $BODY, $OPTIONS); threads['$KEY'].start(); finish('$KEY')
    setattr(threads['$KEY'], 'daemon', True); threads['$KEY'].ident is None
    threads['$KEY'].native_id is None; threads['$KEY'].daemon; main.ident == threading.get_ident()
    setattr(threading, 'excepthook', lambda got: say('hook', got.exc_type, got.thread.name))
    setattr(threading, 'excepthook', fail); handed_over(lock.acquire, lock.release)
    plain_thread(); cancelled_timer(); queue.SimpleQueue().get(timeout=0.001)
    full_pool(concurrent.futures.ThreadPoolExecutor(2), 2, $FLAG)
    """),
    *["start('$KEY', $BODY, $OPTIONS)", "finish('$KEY')"] * 6,
    "asyncio.run(on_default_executor($POOL))",
]
WORDS = {
    "KEY": "abc",
    "BODY": [
        "me",
        "me",
        "fail",
        "sys.exit",
        "lambda: elsewhere(me)",
        "lambda: sys.exit('planted')",
    ],
    "OPTIONS": ["", "", "daemon=True", "name='named'"],
    "WAIT": ["False", "timeout=0", "timeout=0.001", "timeout=-2", "False, 1", "timeout=1e100"],
    "TIMEOUT": [0, 0.001, -1],
    "SIZE": [1, 2],
    "FLAG": [True, False],
    "POOL": [None, "concurrent.futures.ThreadPoolExecutor(1)"],
}


def generate(rng):
    first = f"threading.Thread(target=outlive, args=[{rng.randrange(3)}]).start()"
    return [first, *draw(rng, TEMPLATES, WORDS, rng.randint(5, 25))]


RUNNERS = runners(DEFINITIONS, "attempt(lambda: {})")
