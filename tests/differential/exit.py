"""The end of a process: its status, its last threads, its exit functions and its files."""

from tests.differential.harness import draw, split
from tests.differential.scripts import runners

DEFINITIONS = """
main, kept, late, file = threading.main_thread(), [], [], open(FILE, "a")

class Thing:
    pass

def first(*arguments, **options):
    say("first", *arguments, main.is_alive(), **options)

def second(*_):
    say("second", sys.modules["__main__"].second is second)

def kill(number):
    os.kill(os.getpid(), number)

def elsewhere(function):
    thread = threading.Thread(target=function)
    thread.start()
    thread.join()

def after_main(function):
    def work():
        main.join()
        if before is not None:
            before.join()
        function()
    before = late[-1] if late else None
    late.append(threading.Thread(target=work))
    late[-1].start()

def stuck_daemon():
    def work():
        try:
            started.set()
            threading.Event().wait()
        finally:
            say("daemon")
    started = threading.Event()
    threading.Thread(target=work, daemon=True).start()
    started.wait()

def finalize(new, function, at_exit):
    kept.append(Thing())
    new(kept[-1], function).atexit = at_exit

def busy_pool(pool, function):
    gate = threading.Event()
    kept.append(pool)
    pool.submit(gate.wait)
    pool.submit(lambda: say("job", attempt(function)))
    threading._register_atexit(gate.set)

def log(memory):
    kept.append(memory(9, target=logging.FileHandler(FILE)))
    kept[-1].handle(logging.makeLogRecord({"msg": "logged", "levelno": 0}))

def leave(function):
    try:
        function()
    finally:
        say("finally")
"""

TEMPLATES = [
    *["atexit.register($FUNCTION) and 0"] * 4,
    *["after_main($FUNCTION)"] * 2,
    *split("""
    atexit.register(first, 1, function=2) and 0; atexit.unregister($NAMED); file.write('main ')
    attempt(lambda: atexit.register(1)); atexit._run_exitfuncs(); stuck_daemon(); file.flush()
    finalize(weakref.finalize, $FINALIZER, $FLAG); elsewhere(sys.exit)
    log(logging.handlers.MemoryHandler)
    setattr(sys, 'excepthook', lambda kind, *_: say('hook', kind)); elsewhere($NAMED)
    signal.signal(signal.SIGTERM, second) and 0
    """),
]
#: Only one of these is used, as their threads would run at the same time.
BEFORE_THREADS = split("""
threading._register_atexit($NAMED); busy_pool(concurrent.futures.ThreadPoolExecutor(1), second)
busy_pool(concurrent.futures.ThreadPoolExecutor(1), lambda: os._exit(7)); 0; 0
""")
ENDINGS = split("""
0; 0; sys.exit($STATUS); sys.exit($STATUS); os._exit(3); os._exit(-2); fail(); kill(signal.SIGINT)
kill(signal.SIGTERM); kill(signal.SIGKILL); elsewhere(lambda: os._exit(4))
""")
WORDS = {
    "NAMED": ["first", "second"],
    "FUNCTION": split("""
        first; first; second; second; fail; lambda: sys.exit(5); lambda: os._exit(6)
        lambda: file.write('late '); lambda: atexit.register(first)
        lambda: atexit.unregister(first)
        lambda: say('thread', attempt(lambda: elsewhere(second)))
        lambda: say('refused', attempt(lambda: threading._register_atexit(int)))
        """),
    "FINALIZER": ["first", "second", "fail"],
    "FLAG": [True, True, False],
    "STATUS": ["", 0, 3, 256, 257, -1, True, "'planted'", "()", 0.0],
}


def generate(rng):
    lines = draw(rng, TEMPLATES, WORDS, rng.randint(2, 10))
    last = [draw(rng, templates, WORDS, 1)[0] for templates in (BEFORE_THREADS, ENDINGS)]
    return ["", *lines, last[0], f"leave(lambda: {last[1]})"]


RUNNERS = runners(DEFINITIONS, "{}")
