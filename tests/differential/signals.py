"""Signals that a process sends to itself, with handlers, masks, timers and an event loop."""

from tests.differential.harness import draw, split
from tests.differential.scripts import runners

DEFINITIONS = """
import _thread
from signal import *
import signal
seen, loops, pairs, forever = [], [], [], threading.Lock()
forever.acquire()

def step(function):
    result = attempt(function, BaseException)
    handled = attempt(lambda: time.sleep(0), BaseException), sorted(seen)
    seen.clear()
    return result, handled

def note(number, frame):
    seen.append(f"{number} in {threading.current_thread().name}, {frame is not None}")

def name(handler):
    return getattr(handler, "__name__", handler)

def kill(number):
    os.kill(os.getpid(), number)

def elsewhere(function):
    results = []
    def work():
        results.append(attempt(function))
        pthread_sigmask(SIG_BLOCK, valid_signals())  # or it could take a later signal
    thread = threading.Thread(target=work)
    thread.start()
    thread.join()
    return results

def noted_elsewhere(send):
    before = signal.signal(SIGUSR2, note)
    elsewhere(lambda: send(SIGUSR2))
    time.sleep(0)
    signal.signal(SIGUSR2, before)

def interrupted(wait):
    def ring(*_):
        signal.signal(SIGALRM, SIG_IGN)
        raise TimeoutError
    signal.signal(SIGALRM, ring)
    try:
        setitimer(ITIMER_REAL, 0.002, 0.002)  # the first signal may come just before the wait
        while True:
            wait()
    finally:
        alarm(0)

def sleeps_on(wait):
    signal.signal(SIGALRM, lambda *_: time.sleep(0.0001))
    began = time.monotonic()
    setitimer(ITIMER_REAL, 0.001)
    wait(0.003)
    alarm(0)
    return time.monotonic() - began > 0.0029

def hundreds(*times):
    return [round(seconds / 100) for seconds in times]

def waited_for(number, wait):
    before = pthread_sigmask(SIG_BLOCK, [number])
    elsewhere(lambda: kill(number))
    try:
        return wait([number])
    finally:
        pthread_sigmask(SIG_SETMASK, before)

def wake_by_socket(pair, blocking):
    pairs.append(pair)
    pair[0].setblocking(False)
    pair[1].setblocking(blocking)
    return set_wakeup_fd(pair[1].fileno()) != -1

def woken():
    return sorted(set(pairs[-1][0].recv(1000)) - {SIGALRM})

def loop(new):
    if not loops:
        loops.append(new())
    return loops[0]

async def turns(function=int):
    function()
    for _ in range(5):
        await asyncio.sleep(0)
"""

TEMPLATES = [
    *["name(signal.signal($SIGNAL, $HANDLER))", "kill($SIGNAL)"] * 4,
    *split("""
    name(signal.signal($BAD, note)); name(getsignal($SIGNAL)); name(getsignal($BAD))
    signal.signal($SIGNAL, $WRONG); kill($INVALID); raise_signal($SIGNAL); raise_signal($INVALID)
    pthread_kill(threading.main_thread().ident, $SIGNAL); _thread.interrupt_main($SIGNAL)
    siginterrupt($BAD, True); sorted(pthread_sigmask($HOW, [$SIGNAL, $SIGNAL]))
    sorted(pthread_sigmask(SIG_BLOCK, [$SIGNAL, SIGKILL]))
    sorted(pthread_sigmask($HOW, [$INVALID]))
    sorted(pthread_sigmask(SIG_SETMASK, [])); sorted(sigpending())
    getattr(sigtimedwait([$SIGNAL, $SIGNAL], $TIMEOUT), 'si_signo', None)
    elsewhere(lambda: signal.signal($SIGNAL, note)); elsewhere(lambda: name(getsignal($SIGNAL)))
    elsewhere(lambda: set_wakeup_fd(-1)); elsewhere(lambda: sorted(pthread_sigmask(SIG_BLOCK, [])))
    noted_elsewhere($SEND); interrupted($WAIT); sleeps_on($SLEEP); hundreds(alarm($SECONDS))
    hundreds(*setitimer(ITIMER_REAL, $SECONDS, 200)[:1]); hundreds(*getitimer($TIMER))
    setitimer(ITIMER_REAL, -1); waited_for(SIGUSR2, $SIGWAIT); set_wakeup_fd(-1) != -1
    wake_by_socket(socket.socketpair(), $FLAG); woken(); set_wakeup_fd(9999)
    """),
]
WITH_LOOP = split("""
$LOOP.add_signal_handler($SIGNAL, seen.append, 'loop'); $LOOP.remove_signal_handler($SIGNAL)
$LOOP.add_signal_handler($SIGNAL, seen.append, 'other'); $LOOP.add_signal_handler($BAD, int)
$LOOP.add_signal_handler($SIGNAL, turns); $LOOP.remove_signal_handler($BAD); $LOOP.close()
$LOOP.run_until_complete(turns()); $LOOP.run_until_complete(turns(lambda: kill($SIGNAL)))
elsewhere(lambda: $LOOP.add_signal_handler($SIGNAL, int)); asyncio.run(turns(lambda: kill(SIGINT)))
asyncio.run(turns(lambda: (kill(SIGINT), kill(SIGINT))))
""")
SIGNALS = split("SIGHUP; SIGINT; SIGUSR1; SIGTERM; SIGCHLD; SIGPIPE; SIGCONT; SIGRTMIN")
WORDS = {
    "BAD": [0, -1, 32, 65, "SIGKILL", "SIGSTOP", "'SIGINT'"],
    "INVALID": [0, -1, 65, None],
    "HANDLER": ["note", "note", "note", "note", "SIG_IGN", "SIG_DFL", "default_int_handler"],
    "WRONG": [None, 2],
    "HOW": ["SIG_BLOCK", "SIG_BLOCK", "SIG_UNBLOCK", "SIG_SETMASK", 9],
    "TIMEOUT": [0, 0.001, -1],
    "SEND": ["kill", "raise_signal", "_thread.interrupt_main"],
    "WAIT": ["pause", "forever.acquire", "lambda: time.sleep(40)"],
    "SLEEP": ["time.sleep", "threading.Event().wait"],
    "SECONDS": [0, 100, 300],
    "TIMER": ["ITIMER_REAL", "ITIMER_REAL", "ITIMER_PROF", 9],
    "SIGWAIT": ["sigwait", "lambda numbers: sigwaitinfo(numbers).si_signo"],
    "FLAG": [False, False, True],
    "LOOP": ["loop(asyncio.new_event_loop)"],
}


def generate(rng):
    signals = rng.sample(SIGNALS, 3)
    templates = TEMPLATES + WITH_LOOP * 4 if rng.random() < 0.25 else TEMPLATES
    first = f"for number in [{', '.join(signals[: rng.randrange(4)])}]: signal.signal(number, note)"
    return [first, *draw(rng, templates, {**WORDS, "SIGNAL": signals}, rng.randint(5, 25))]


RUNNERS = runners(DEFINITIONS, "step(lambda: {})")
