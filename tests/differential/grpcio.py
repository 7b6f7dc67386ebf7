"""Calls of grpcio, between blocking and asynchronous clients and servers.

Each request is a plan: words that say what its handler does. The original runs in an interpreter of
its own, because its threads would stay in the test's process, and so a seed costs 0.4 CPU seconds.
"""

import sysconfig

from tests.differential.harness import draw, split
from tests.differential.scripts import runners

DEFINITIONS = f"sys.path.append({sysconfig.get_path('platlib')!r})\n"
DEFINITIONS += r'''
import asyncio, logging, queue, re, socket
from concurrent.futures import ThreadPoolExecutor
import grpc
logging.disable()
Code, LONG, SHORT = grpc.StatusCode, 40, 0.05
KINDS = ("unary_unary", "unary_stream", "stream_unary", "stream_stream")
METHODS = sorted({*vars(grpc.ServicerContext), *vars(grpc.aio.ServicerContext)})
METHODS = [name for name in (*METHODS, "is_active", "add_callback") if name[0] != "_"]
loop, hanging = asyncio.new_event_loop(), queue.Queue()
threading.Thread(target=loop.run_forever, daemon=True).start()

def run(awaitable):
    async def main():
        return await awaitable
    return asyncio.run_coroutine_threadsafe(main(), loop).result(2 * LONG)

def pairs(metadata):
    return [tuple(pair) for pair in metadata or () if pair[0] != "user-agent"]

def steps(context, plan):
    """Yield the responses, and what an asynchronous handler has to await."""
    for word in plan.decode().split():
        if word == "initial":
            yield context.send_initial_metadata((("a", "1"), ("a", "2,3"), ("b-bin", b"\0\xff")))
        elif word == "trailing":
            context.set_trailing_metadata((("z-bin", b""), ("y", "x y")))
        elif word == "code":
            context.set_code(Code.NOT_FOUND)
        elif word == "details":
            context.set_details("50% \u00e9\n")
        elif word == "abort":
            yield context.abort(Code.FAILED_PRECONDITION, "aborted")
        elif word == "raise":
            fail()
        elif word == "metadata":
            yield repr(pairs(context.invocation_metadata())).encode()
        elif word == "time":
            yield b"%d" % ((left := context.time_remaining()) is None or -(left > LONG + 1))
        elif word == "peer":
            address = context.peer().rpartition(":")[0]
            yield f"{address} {sorted(context.auth_context().items())}".encode()
        elif word == "methods":
            yield bytes(hasattr(context, name) for name in METHODS)
        elif word == "hang":
            yield hang(context)
        elif word == "announce":
            hanging.put(None)
        else:
            yield b"x" * int(word) if word.isdigit() else word.encode()

def hang(context):
    if hasattr(context, "is_active"):
        ended = threading.Event()
        context.add_callback(ended.set) and context.is_active() and ended.wait(LONG)
    else:
        return asyncio.sleep(LONG)

def blocking_handler(kind):
    def stream(request, context):
        for plan in request if kind.startswith("stream") else [request]:
            yield from (step for step in steps(context, plan) if isinstance(step, bytes))
    return stream if kind.endswith("stream") else lambda *both: b" ".join(stream(*both))

def aio_handler(kind):
    async def stream(request, context):
        async for plan in request if kind.startswith("stream") else each([request]):
            for step in steps(context, plan):
                if isinstance(step, bytes):
                    yield step
                else:
                    await step
    async def unary(request, context):
        return b" ".join([step async for step in stream(request, context)])
    return stream if kind.endswith("stream") else unary

async def each(items):
    for item in items:
        yield item

def parse(data):
    return fail() if data == b"garbage" else data

async def call_on_loop(function, *arguments, **options):
    result = function(*arguments, **options)
    return await result if asyncio.iscoroutine(result) else result

def do(function, *arguments, **options):
    """Call a method of either interface."""
    if "aio" in getattr(function, "__module__", ""):
        return run(call_on_loop(function, *arguments, **options))
    return function(*arguments, **options)

def start(style, address, registered, options):
    global server, port, is_up
    make = aio_handler if style == "aio" else blocking_handler
    # Only clients parse, because after an unreadable request the original's `stop` may hang.
    handlers = {kind: getattr(grpc, f"{kind}_rpc_method_handler")(make(kind)) for kind in KINDS}
    new = grpc.server if style == "blocking" else grpc.aio.server
    server = do(new, ThreadPoolExecutor(8), options=options)
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("S", handlers)])
    if registered:
        server.add_registered_method_handlers("S", handlers)
    port, is_up = server.add_insecure_port(f"{address}:{port}"), True
    do(server.start)

def setup(client, target, options, *serving):
    global channel, port, api, restart, connect, can_hang
    port, api = 0, grpc.aio if client == "aio" else grpc
    start(*serving)
    can_hang = serving[0] != "pool"
    restart = lambda: is_up or (start(*serving), ready())[1]
    options = [*options, ("grpc.max_reconnect_backoff_ms", 100), ("grpc.enable_http_proxy", 0)]
    options.append(("grpc.initial_reconnect_backoff_ms", 100))
    connect = lambda: do(api.insecure_channel, f"{target}:{port}", options)
    channel = connect()

def reopen():
    global channel
    do(channel.close)
    channel = connect()

def ready():
    timeout = LONG if is_up else SHORT
    if api is grpc:
        return grpc.channel_ready_future(channel).result(timeout)
    return run(asyncio.wait_for(channel.channel_ready(), timeout))

def stop(grace):
    global is_up
    is_up = False
    do(server.stop, grace)
    result = do(server.wait_for_termination, LONG)
    # Until the channel has noticed, a call may fail in several ways.
    while "connect" not in str(outcome(begin("unary_unary", ["x"]))):
        time.sleep(0.01)
    return result

def begin(kind, plans, method=None, timeout=LONG, **options):
    plans = [plan.encode() for plan in plans]
    request = iter(plans) if kind.startswith("stream") else plans[0]
    stub = getattr(channel, kind)(f"/S/{method or kind}", None, parse, len(plans) > 1)
    if api is grpc:
        return (stub.future if kind.endswith("unary") else stub)(request, timeout, **options), kind
    return run(call_on_loop(stub, request, timeout=timeout, **options)), kind

def status(call, knows_initial=True):
    code, details = do(call.code), do(call.details)
    if code in (Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED):
        return code.name, "failed to connect to all addresses" in details and "connect"
    if code is Code.CANCELLED or re.search("larger than max|deserializing response", details):
        # Whether metadata have arrived is a race.
        return code.name, re.sub(r"^Stream removed \((.*)\)$", r"\1", details)
    initial = pairs(do(call.initial_metadata)) if knows_initial else None
    return code.name, details, initial, pairs(do(call.trailing_metadata))

def short(message):
    return len(message) if message and len(message) > 200 else message

def outcome(begun, most=99):
    (call, kind), responses = begun, []
    async def read():
        try:
            if kind.endswith("unary"):
                return responses.append(short(await call))
            async for message in call:
                responses.append(short(message))
        except (Exception, asyncio.CancelledError) as error:
            return f"!{type(error).__name__}"
    if api is not grpc:
        end = run(read())
    elif kind.endswith("unary"):
        end = attempt(lambda: responses.append(short(call.result())))
    else:
        end = attempt(lambda: [responses.append(short(message)) for message in call] and None)
    # grpc.aio drops the initial metadata of a stream if it sees the status first. Only a response,
    # which holds the status back until it is read, prevents that race.
    knows_initial = api is grpc or kind.endswith("unary") or bool(responses)
    return responses[:most], end or None, status(call, knows_initial), call.done(), call.cancelled()

def call(*arguments, **options):
    return outcome(begin(*arguments, **options))

def direct(kind, plans, **options):
    if api is not grpc:
        return None
    plans = [plan.encode() for plan in plans]
    stub = getattr(channel, kind)(f"/S/{kind}")
    try:
        response, call = stub.with_call(iter(plans) if "stream" in kind else plans[0], **options)
    except grpc.RpcError as error:
        return type(error).__name__, status(error)
    return short(response), status(call)

def expire(kind, wait_for_ready=None):
    timeout = SHORT if is_up or wait_for_ready else LONG  # or it would race with the refusal
    return can_hang and outcome(begin(kind, ["hang"], None, timeout, wait_for_ready=wait_for_ready))

def interrupt(kind, action):
    """Do something while the handler of a call waits."""
    if not (is_up and can_hang):
        return None
    begun, done = begin(kind, ["announce hang"]), threading.Event()
    do(begun[0].add_done_callback, lambda _: done.set())
    hanging.get(timeout=LONG)
    before = begun[0].done(), round(begun[0].time_remaining() / LONG)
    return before, action(begun[0]), outcome(begun, 0), done.wait(LONG)

def closed(kind):
    do(channel.close)
    try:
        return call(kind, ["x"])
    finally:
        reopen()

def await_restart(kind):
    begun = begin(kind, ["x"], wait_for_ready=True)
    return restart(), outcome(begun)
'''

TEMPLATES = split(
    """call($KIND, [$PLAN]); call($KIND, [$PLAN]); call($KIND, [$PLAN], timeout=None)
    call($KIND, ['initial ' + $PLAN])
    call($STREAM, ['one two', $PLAN]); call($STREAM, []); call($KIND, ['x'], 'missing')
    call($KIND, ['metadata'], metadata=$METADATA); direct($UNARY, [$PLAN])
    direct($UNARY, ['time metadata'], timeout=LONG, metadata=$METADATA)
    direct($UNARY, ['x'], metadata=[$INVALID])
    call($KIND, ['y' * $SIZE]); call($KIND, ['$SIZE']); call($KIND, ['methods'])
    call($KIND, ['x'], timeout=-1); expire($KIND); expire($KIND, wait_for_ready=True)
    interrupt($KIND, lambda call: do(call.cancel)); interrupt($KIND, lambda _: reopen())
    interrupt($KIND, lambda _: stop($GRACE)); stop($GRACE); restart(); restart(); reopen(); ready()
    await_restart($KIND); closed($KIND); do(server.wait_for_termination, 0.01)"""
)
_KINDS = ("unary_unary", "unary_stream", "stream_unary", "stream_stream")
_STEPS = split("initial;trailing;code;details;abort;raise;metadata;time;peer;one;two;garbage")
# In an asynchronous server, a blocking generator goes on while its first response is written.
# The original may hang if the generator does one of these meanwhile.
_RACES_IN_POOL = ("abort", "initial")
WORDS = {
    "KIND": [repr(kind) for kind in _KINDS],
    "STREAM": [repr(kind) for kind in _KINDS[2:]],
    "UNARY": [repr(kind) for kind in _KINDS[::2]],
    "SIZE": [0, 1000, 1001, 70_000, 600_000, 4 * 2**20 + 1],
    "GRACE": [None, 0, 0.02],
    "METADATA": [[("k", "v"), ("j", ""), ("k", "w")], [("k-bin", b"\0\1\xfe"), ("k", b"bytes")]],
    # Only for blocking calls, because with these an asynchronous one of the original may hang.
    "INVALID": [("Upper", "v"), ("k", "\n"), ("k-bin", "text"), ("k", 1)],
}
_LIMITS = [[], [], *([(f"grpc.max_{way}_message_length", 1000)] for way in ("send", "receive"))]


def generate(rng):
    style = rng.choice(["blocking", "blocking", "aio", "aio", "pool"])
    steps = [step for step in _STEPS if style != "pool" or step not in _RACES_IN_POOL]
    plans = [repr(" ".join(rng.choices(steps, k=rng.randint(0, 4)))) for _ in range(20)]
    setup = (
        rng.choice(["blocking", "aio"]),
        rng.choice(["127.0.0.1", "dns:///127.0.0.1", "ipv4:127.0.0.1"]),
        rng.choice(_LIMITS),
        style,
        "127.0.0.1",
        rng.random() < 0.5,
        rng.choice(_LIMITS),
    )
    return [f"setup{setup}", *draw(rng, TEMPLATES, WORDS | {"PLAN": plans}, 12), "os._exit(0)"]


RUNNERS = runners(DEFINITIONS, "attempt(lambda: {})")
