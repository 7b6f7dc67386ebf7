"""Mistakes and late operations have the outcome that they have in grpcio 1.86, or a warning."""

import asyncio
import math
import threading
import time

import grpc
import pytest

from kactors.programs.grpcio import servers
from tests.programs.grpcio.conftest import serve

ABORTED = grpc.StatusCode.ABORTED


async def echo(request, _):
    return request


async def hang(*_):
    await asyncio.sleep(9)


@pytest.fixture
def ask(run):
    """Return a function that serves a handler, and runs a client with its stub and its server."""

    async def main(handler, client=lambda stub, _: stub(b""), kind="unary_unary"):
        server, wrap = grpc.aio.server(), getattr(grpc, f"{kind}_rpc_method_handler")
        service = grpc.method_handlers_generic_handler("S", {"M": wrap(handler)})
        server.add_generic_rpc_handlers([service])
        server.add_insecure_port("[::]:50051")
        await server.start()
        async with grpc.aio.insecure_channel("b:50051") as channel:
            try:
                return await client(getattr(channel, kind)("/S/M"), server)
            except grpc.RpcError as error:
                return f"{error.code().name} {error.details()}"
            except grpc.aio.BaseError as error:
                return type(error).__name__
            finally:
                await server.stop(None)

    return lambda *arguments: run(lambda: asyncio.run(main(*arguments)))


@pytest.mark.parametrize(
    ("options", "outcome"),
    [
        ({"timeout": 2e9}, b"x"),
        ({"timeout": 1e10}, "DEADLINE_EXCEEDED Deadline Exceeded"),
        ({"timeout": math.inf}, "DEADLINE_EXCEEDED Deadline Exceeded"),
        ({"metadata": [("empty", None)]}, b"x"),
        ({"metadata": [("Upper", "v")]}, "ExecuteBatchError"),
    ],
)
def test_a_huge_timeout_and_invalid_metadata_fail_a_call(ask, options, outcome):
    assert ask(echo, lambda stub, _: stub(b"x", **options)) == outcome


@pytest.mark.parametrize(
    ("mistake", "text"),
    [
        (lambda context: context.abort_with_status(None), "no attribute 'abort_with_status'"),
        (lambda context: context.abort(ABORTED, b"x"), "expected str, got bytes"),
        (lambda context: context.abort(ABORTED, "", [("k", "v")]), "expected tuple, got list"),
        (lambda context: context.set_details(b"x"), "expected str, got bytes"),
        (lambda context: context.set_trailing_metadata({"ab": "c"}), "Invalid trailing metadata"),
        (lambda context: context.set_code(16), "UNKNOWN"),
    ],
)
def test_a_wrong_use_of_the_context_fails_a_call(ask, mistake, text):
    assert text in ask(lambda _, context: mistake(context))


def test_a_server_needs_room_for_a_call(run):
    async def main():
        with pytest.raises(ValueError, match="positive"):
            grpc.aio.server(maximum_concurrent_rpcs=0)

    run(lambda: asyncio.run(main()))


def test_a_response_may_be_a_string(ask):
    assert ask(lambda *_: "é") == "é".encode()


@pytest.mark.parametrize(
    ("operation", "error"),
    [
        (lambda context: context.read(), "_ServerStoppedError"),
        (lambda context: context.write(b""), "_ServerStoppedError"),
        (lambda context: context.abort(ABORTED), "ExecuteBatchError"),
    ],
)
def test_a_context_fails_after_its_server_has_stopped(ask, operation, error):
    contexts = []

    async def keep(_, context):
        contexts.append(context)
        await context.write(b"")
        await hang()

    async def client(stub, server):
        await stub().read()
        await server.stop(None)
        await operation(*contexts)

    assert ask(keep, client, "stream_stream") == error


@pytest.mark.parametrize("kind", ["stream_unary", "stream_stream"])
def test_a_blocked_write_loses_the_status_of_its_call(ask, kind):
    async def client(stub, _):
        call = stub(timeout=1)
        while True:
            await call.write(bytes(100_000))

    assert ask(hang, client, kind) == "INTERNAL Internal error from Core"


@pytest.mark.usefixtures("server")
def test_a_write_succeeds_if_its_call_ends_only_after_it_but_before_the_loop_goes_on(run):
    async def main():
        async with grpc.aio.insecure_channel("a:50051") as channel:
            call = channel.stream_unary("/S/Echo")(timeout=2)
            await call.wait_for_connection()
            asyncio.get_running_loop().call_soon(time.sleep, 3)
            await call.write(bytes(4 * 2**20))
            return await call.code()

    assert run(lambda: asyncio.run(main())) == grpc.StatusCode.DEADLINE_EXCEEDED


async def read_all(stub, _):
    return [message async for message in stub(b"")]


def test_a_synchronous_stream_begins_on_the_loop_and_gets_no_callback(ask):
    events = []

    def handle(_, context):
        events.append(threading.current_thread().name)
        context.add_callback(lambda: events.append("callback"))
        return [b"x"]

    assert ask(handle, read_all, "unary_stream") == [b"x"]
    assert events == ["MainThread"]


@pytest.mark.parametrize(
    ("count", "code", "warnings"), [(0, ABORTED, 0), (1, ABORTED, 1), (0, grpc.StatusCode.OK, 1)]
)
def test_an_abort_that_may_hang_is_a_gap(world, ask, count, code, warnings):
    def handle(_, context):
        yield from [b""] * count
        context.abort(code)

    ask(handle, read_all, "unary_stream")

    assert ["never end" in text for text in world.simulation.limits_met] == [True] * warnings


@pytest.mark.parametrize(
    ("steps", "warnings"),
    [("metadata response", 0), ("response metadata", 1), ("metadata response metadata", 0)],
)
def test_initial_metadata_that_may_hang_are_a_gap(world, ask, steps, warnings):
    def handle(_, context):
        for step in steps.split():
            if step == "metadata":
                context.send_initial_metadata((("key", "value"),))
            else:
                yield b""

    ask(handle, read_all, "unary_stream")

    assert ["never end" in text for text in world.simulation.limits_met] == [True] * warnings


@pytest.mark.parametrize("excess", [0, 1])
def test_too_many_calls_at_once_are_a_gap(world, ask, monkeypatch, excess):
    monkeypatch.setattr(servers, "_PENDING_CALLS_MAX", 3)

    ask(hang, lambda stub, _: asyncio.gather(*(stub(b"") for _ in range(3 + excess))))

    assert ["may cancel" in text for text in world.simulation.limits_met] == [True] * excess


def test_metadata_have_to_be_pairs(run):
    with pytest.raises(ValueError, match="unpack"):
        run(lambda: grpc.insecure_channel("b:1").unary_unary("/S/M")(b"", metadata={"key": "v"}))


@pytest.mark.parametrize(("pause", "read"), [(0, grpc.aio.EOF), (2, b"second")])
def test_a_read_that_was_cancelled_still_takes_a_message(ask, pause, read):
    async def read_again(_, context):
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(context.read(), 1)
        await asyncio.sleep(pause)
        return repr(await context.read())

    async def requests():
        await asyncio.sleep(2)
        yield b"first"
        yield b"second"

    assert ask(read_again, lambda stub, _: stub(requests()), "stream_unary").decode() == repr(read)


@pytest.mark.parametrize("cut", ["cancel", "deadline", "stop"])
def test_a_cut_upload_ends_cleanly_before_its_handler_is_cancelled(ask, cut):
    seen = []

    async def store(requests, _):
        seen.append([request async for request in requests])
        await asyncio.sleep(0.1)
        seen.append("not cancelled")

    async def client(stub, server):
        call = stub(timeout=2)
        await call.write(b"half")
        await asyncio.sleep(1)
        if cut == "cancel":
            call.cancel()
        elif cut == "stop":
            await server.stop(None)
        await asyncio.sleep(2)

    ask(store, client, "stream_unary")
    assert seen == [[b"half"]]


def test_a_cut_upload_sometimes_ends_cleanly_for_a_blocking_handler(run):
    stored = []

    def requests():
        yield b"half"
        time.sleep(2)

    def main():
        store = grpc.stream_unary_rpc_method_handler(lambda parts, _: stored.append([*parts]))
        server = serve(handlers=[grpc.method_handlers_generic_handler("S", {"Store": store})])
        with grpc.insecure_channel("b:50051") as channel:
            stub = channel.stream_unary("/S/Store")
            codes = {stub.future(requests(), timeout=1).code().name for _ in range(30)}
        server.stop(None).wait()
        return codes

    assert run(main) == {"DEADLINE_EXCEEDED"}
    assert 0 < stored.count([b"half"]) < 15


@pytest.mark.parametrize("writers", [1, 2])
def test_concurrent_writes_are_a_gap(world, ask, writers):
    async def client(stub, _):
        call = stub()
        await call.write(b"")
        await asyncio.gather(*(call.write(b"") for _ in range(writers)))

    ask(hang, client, "stream_stream")
    assert ("during another write" in str(world.simulation.limits_met)) == (writers > 1)


def test_a_write_fails_after_the_server_has_ended_although_a_response_is_unread(ask):
    async def answer(*_):
        yield b""

    async def client(stub, _):
        call = stub()
        await asyncio.sleep(1)
        await call.write(b"")

    assert ask(answer, client, "stream_stream") == "INTERNAL Internal error from Core"


def test_a_cancelled_wait_for_termination_cancels_the_stop(ask):
    async def give_up(_, server):
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(server.wait_for_termination(), 1)

    with pytest.raises(asyncio.CancelledError):
        ask(echo, give_up)


def test_a_wrong_abort_ends_its_call(ask):
    async def pass_number(_, context):
        await context.abort(ABORTED, "", (("key", 1),))

    async def raise_directly(*_):
        raise grpc.aio.AbortError

    assert ask(pass_number).startswith("UNKNOWN Unexpected <class 'TypeError'>")
    assert ask(raise_directly).startswith("UNKNOWN Unexpected")


def test_long_details_arrive_with_a_gap(world, ask):
    assert ask(lambda _, context: context.abort(ABORTED, "x" * 9000)).count("x") == 9000
    assert "8 KiB" in str(world.simulation.limits_met)


def test_a_context_takes_no_attributes(ask):
    async def handler(_, context):
        context.user = "someone"

    assert "no attribute 'user'" in ask(handler)
    assert "no attribute 'user'" in ask(lambda _, context: setattr(context, "user", "someone"))


def test_a_cancelled_wait_ends_the_iterator_of_requests(ask):
    async def requests():
        await asyncio.sleep(1)
        yield b"late"

    async def handler(stream, _):
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(anext(stream), 0.3)
        rest = [request async for request in stream]
        await aiter(stream).aclose()
        return b"%d" % len(rest)

    assert ask(handler, lambda stub, _: stub(requests()), "stream_unary") == b"0"
