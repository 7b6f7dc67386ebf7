"""The times, faults and limits of gRPC, which `tests.differential.grpcio` cannot compare."""

import asyncio
import itertools
import math
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from contextvars import ContextVar

import grpc
import pytest

from kactors.evidence.verdict import Coverage, judge
from kactors.faults import At, For, Partition
from kactors.programs.current import current
from kactors.programs.errors import NotSimulated
from kactors.programs.grpcio.engine import Engine
from kactors.testing.sweeps.timeline import Timeline
from tests.programs.grpcio.conftest import code_of, serve

TARGET = "a:50051"


def timed(function, *arguments, **options):
    began = time.monotonic()
    return function(*arguments, **options), pytest.approx(time.monotonic() - began, abs=0.02)


@pytest.mark.parametrize(
    ("address", "target"),
    [
        ("[::]:50051", "localhost:{}"),
        ("0.0.0.0:0", "dns:///b:{}"),
        ("0.0.0.0:0", "[::1]:{}"),
        ("localhost:7", "ipv4:127.0.0.1:1,127.0.0.1:{}"),
    ],
)
def test_a_server_is_reached_at_its_address(run, address, target):
    def main():
        server = serve(address)
        return code_of(grpc.insecure_channel(target.format(server.port)))

    assert run(main) == "OK"


@pytest.mark.parametrize(
    ("target", "details"), [("localhost:1", "Connection refused"), ("none:1", "DNS resolution")]
)
def test_a_call_without_a_server_fails_at_once(run, target, details):
    def main():
        future = grpc.insecure_channel(target).unary_unary("/S/Echo").future(b"")
        return timed(future.code), future.details()

    outcome, text = run(main)
    assert outcome == (grpc.StatusCode.UNAVAILABLE, 0)
    assert details in text


def test_a_port_is_shared_unless_an_option_forbids_it(run):
    def main():
        servers = serve(), serve()
        with pytest.raises(RuntimeError, match="Failed to bind"):
            serve(options=[("grpc.so_reuseport", 0)])
        return [server.port for server in servers]

    assert run(main) == [50051, 50051]


@pytest.mark.parametrize(
    ("options", "pauses"),
    [
        ({}, [1, 1.6, 2.56, 4.096]),
        ({"initial": 200, "max": 400}, [0.2, 0.32, 0.4, 0.4]),
    ],
)
def test_attempts_to_connect_back_off(world, run, options, pauses):
    attempts = []
    world.network.tcp.on_operation.append(
        lambda operation, *_: operation == "connect" and attempts.append(time.monotonic())
    )

    def main():
        named = [(f"grpc.{name}_reconnect_backoff_ms", value) for name, value in options.items()]
        channel = grpc.insecure_channel(TARGET, named)
        return timed(code_of, channel, timeout=12, wait_for_ready=True)

    assert run(main) == ("DEADLINE_EXCEEDED", 12)
    measured = [later - earlier for earlier, later in itertools.pairwise(attempts[:5])]
    assert measured == pytest.approx(pauses, rel=0.2)
    assert measured != pytest.approx(pauses, rel=0.01)


def test_channels_to_one_target_share_their_back_off_while_one_is_open(run):
    def main():
        first = grpc.insecure_channel("b:50051")
        codes = [code_of(first)]
        _server = serve()
        for options in ([], [("grpc.use_local_subchannel_pool", 1)]):
            with grpc.insecure_channel("b:50051", options) as other:
                codes.append(code_of(other))
        first.close()
        return [*codes, code_of(grpc.insecure_channel("b:50051"))]

    assert run(main) == ["UNAVAILABLE", "UNAVAILABLE", "OK", "OK"]


@pytest.mark.usefixtures("server")
def test_an_attempt_to_reach_a_dead_host_ends_after_twenty_seconds(world, run):
    world.crash("a")

    def main():
        channel = grpc.insecure_channel(TARGET)
        return timed(code_of, channel), timed(code_of, channel)

    assert run(main) == (("UNAVAILABLE", 20), ("UNAVAILABLE", 0))


@pytest.mark.usefixtures("server")
def test_a_paused_server_answers_nothing(world, run):
    world.hosts["a"].machine.pause()

    assert run(lambda: timed(code_of, grpc.insecure_channel(TARGET), timeout=3)) == (
        "DEADLINE_EXCEEDED",
        3,
    )


@pytest.mark.usefixtures("server")
def test_a_call_fails_when_its_server_is_killed_and_the_channel_recovers(world):
    codes = []

    def main():
        channel = grpc.insecure_channel(TARGET)
        codes.append(timed(code_of, channel, "Sleep", b"9"))
        codes.append(code_of(channel, wait_for_ready=True))

    world.hosts["b"].run_program(main, may_exit=True)
    world.run_for(1)
    world.crash("a", power=False)
    world.run_for(5)
    world.hosts["a"].machine.restart()
    world.run_for(20)

    assert codes == [("UNAVAILABLE", 1), "OK"]


@pytest.mark.usefixtures("server")
def test_a_server_outlives_a_request_that_it_cannot_parse(run):
    def main():
        channel = grpc.insecure_channel(TARGET)
        return [code_of(channel, "Number", text, timeout=1) for text in (b"x", b"1")]

    assert run(main) == ["INTERNAL", "OK"]


def test_a_request_that_is_too_large_fails_as_such_only_on_a_connection(run, server):
    def main():
        options = [("grpc.max_send_message_length", 1)]
        channels = [grpc.insecure_channel(target, options) for target in (TARGET, "a:1")]
        return [code_of(channel, request=b"xx") for channel in channels]

    assert run(main) == ["RESOURCE_EXHAUSTED", "UNAVAILABLE"]


@pytest.mark.parametrize("interface", [grpc, grpc.aio], ids=["blocking", "aio"])
def test_a_server_learns_nothing_of_a_single_request_that_is_too_large(run, interface):
    seen = []

    class Recorder(grpc.ServerInterceptor):
        def intercept_service(self, continuation, details):
            seen.append(details.method)
            return continuation(details)

    async def call_three_times():
        _server = serve(interceptors=[Recorder()])
        options = [("grpc.max_send_message_length", 1)]
        channel = interface.insecure_channel("localhost:50051", options)
        for method, request in (("/S/Before", b"xx"), ("/S/Echo", b"x"), ("/S/After", b"xx")):
            with suppress(grpc.RpcError):
                response = channel.unary_unary(method)(request)
                if interface is grpc.aio:
                    await response
        await asyncio.sleep(1)

    run(lambda: asyncio.run(call_three_times()))
    assert seen == ["/S/Echo"]


def test_calls_wait_for_a_thread_of_the_pool_up_to_a_limit(run):
    def main():
        _server = serve(workers=2, maximum_concurrent_rpcs=3)
        sleep = grpc.insecure_channel("b:50051").unary_unary("/S/Sleep")
        futures = [sleep.future(b"1") for _ in range(4)]
        return timed(lambda: [future.code().name for future in futures])

    assert run(main) == (["OK", "OK", "OK", "RESOURCE_EXHAUSTED"], 2)


def test_a_stopping_server_finishes_the_calls_that_fit_into_its_grace(run):
    def main():
        server, channel = serve(), grpc.insecure_channel("b:50051")
        futures = [channel.unary_unary("/S/Sleep").future(text) for text in (b"1", b"5")]
        time.sleep(0.1)
        stopped = server.stop(2)
        time.sleep(0.1)
        late = code_of(channel)
        return late, timed(stopped.wait), [future.code().name for future in futures]

    assert run(main) == ("UNAVAILABLE", (True, 1.9), ["OK", "UNAVAILABLE"])


def test_a_stream_that_nobody_reads_stops_its_server_until_it_is_read(world, run):
    sent = []
    world.network.tcp.on_operation.append(
        lambda *hook: sent.append(len(hook[3]) * (hook[0] == "send"))
    )

    def main():
        _server, channel = serve(), grpc.insecure_channel("b:50051")
        responses = channel.unary_stream("/S/Endless")(bytes(50_000))
        time.sleep(0.05)
        return sum(sent), sum(map(len, itertools.islice(responses, 150)))

    unread, read = run(main)
    assert 4_000_000 < unread < 4_400_000
    assert read == 7_500_000


def test_a_future_for_readiness_times_out_and_succeeds(run):
    def main():
        ready = grpc.channel_ready_future(grpc.insecure_channel("b:50051"))
        with pytest.raises(grpc.FutureTimeoutError):
            ready.result(0.5)
        _server = serve()
        return timed(ready.result, 5)[1].expected

    assert 0.3 <= run(main) <= 0.71


def test_asynchronous_calls_read_write_and_are_intercepted(run):
    events = []

    class Logging(grpc.aio.ServerInterceptor):
        async def intercept_service(self, proceed, details):
            events.append(details.method)
            return await proceed(details)

    async def double(_, context):
        context.add_done_callback(lambda _: events.append("done"))
        try:
            while (request := await context.read()) is not grpc.aio.EOF:
                await context.write(2 * request)
            await asyncio.sleep(9)
        except asyncio.CancelledError:
            events.append("cancelled")
            raise

    async def main():
        handlers = {"Double": grpc.stream_stream_rpc_method_handler(double)}
        server = grpc.aio.server(interceptors=[Logging()], maximum_concurrent_rpcs=1)
        server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("S", handlers)])
        server.add_insecure_port("[::]:50051")
        await server.start()
        async with grpc.aio.insecure_channel("b:50051") as channel:
            call = channel.stream_stream("/S/Double")(timeout=1)
            await call.write(b"a")
            events.append(await call.read())
            events.append((await channel.stream_stream("/S/Double")().code()).name)
            await call.code()
            await asyncio.sleep(0.1)
            events.append((await call.code()).name)
        await server.stop(None)

    run(lambda: asyncio.run(main()))
    assert events == [
        *("/S/Double", b"aa", "RESOURCE_EXHAUSTED", "cancelled", "done", "DEADLINE_EXCEEDED")
    ]


def test_a_write_to_a_client_that_has_gone_fails(run, caplog):
    errors = []

    async def publish(_, context):
        await context.write(b"first")
        with suppress(asyncio.CancelledError):
            await asyncio.sleep(9)
        try:
            await context.write(b"second")
        except grpc.aio.InternalError as error:
            errors.append(type(error).__name__)
            raise

    async def main():
        server, handler = grpc.aio.server(), grpc.unary_stream_rpc_method_handler(publish)
        service = grpc.method_handlers_generic_handler("S", {"Publish": handler})
        server.add_generic_rpc_handlers([service])
        server.add_insecure_port("[::]:50051")
        await server.start()
        async with grpc.aio.insecure_channel("b:50051") as channel:
            await channel.unary_stream("/S/Publish")(b"").read()
        await asyncio.sleep(1)
        await server.stop(None)

    run(lambda: asyncio.run(main()))
    assert errors == ["ExecuteBatchError"]
    assert "Unexpected" not in caplog.text


def test_a_stream_gets_no_connection_during_the_back_off(run):
    async def main():
        async with grpc.aio.insecure_channel(TARGET) as channel:
            for _ in range(2):
                with pytest.raises(grpc.aio.AioRpcError, match="UNAVAILABLE"):
                    await channel.unary_stream("/S/Endless")(b"").wait_for_connection()

    run(lambda: asyncio.run(main()))


@pytest.mark.parametrize(
    ("action", "name"),
    [
        (lambda: grpc.secure_channel(TARGET, grpc.ssl_channel_credentials()), "secure_channel"),
        (lambda: grpc.ssl_server_credentials([(b"", b"")]), "ssl_server_credentials"),
        (lambda: grpc.insecure_channel("unix:///run/x"), "unix:///run/x"),
        (lambda: grpc.insecure_channel("dns://a/b:1"), "dns://a/b:1"),
        (lambda: grpc.server(ThreadPoolExecutor(), xds=True), "xDS"),
        (
            lambda: code_of(
                grpc.insecure_channel(TARGET), credentials=grpc.access_token_call_credentials("t")
            ),
            "call credentials",
        ),
    ],
)
def test_a_feature_that_is_not_simulated_is_refused_by_name(run, action, name):
    def main():
        with pytest.raises(NotSimulated) as refusal:
            action()
        return str(refusal.value)

    assert name in run(main)


@pytest.mark.usefixtures("server")
@pytest.mark.parametrize(
    ("of_channel", "of_call", "name"),
    [
        ({"options": [("grpc.keepalive_time_ms", 1)]}, {}, "grpc.keepalive_time_ms"),
        ({"options": [("grpc.max_send_message_length", "1")]}, {}, "wrong type"),
        ({"compression": grpc.Compression.Gzip}, {}, "compression"),
        ({}, {"compression": grpc.Compression.Gzip}, "compression"),
    ],
)
def test_a_setting_without_effect_is_reported(world, run, of_channel, of_call, name):
    assert run(lambda: code_of(grpc.insecure_channel(TARGET, **of_channel), **of_call)) == "OK"
    (warning,) = world.simulation.limits_met
    assert name in warning


def test_a_variable_of_the_core_is_a_warning_unless_it_only_affects_logs(world, run):
    def main():
        os.environ.update(GRPC_VERBOSITY="ERROR", GRPC_DNS_RESOLVER="native")
        grpc.insecure_channel(TARGET).close()

    run(main)

    (warning,) = world.simulation.limits_met
    assert "GRPC_DNS_RESOLVER" in warning


@pytest.mark.parametrize("is_enabled", [0, 1])
def test_a_proxy_is_a_warning_unless_an_option_disables_it(world, run, is_enabled):
    def main():
        os.environ.update(https_proxy="http://a:3128", http_proxy="")
        options = [] if is_enabled else [("grpc.enable_http_proxy", 0)]
        grpc.insecure_channel(TARGET, options).close()

    run(main)

    assert ["https_proxy" in text for text in world.simulation.limits_met] == [True] * is_enabled


@pytest.mark.usefixtures("server")
@pytest.mark.parametrize(
    ("size", "pause", "words", "status"),
    [
        (7000, 1799, [], 0),
        (9000, 0, ["8 KiB"], 3),
        pytest.param(0, 1801, ["30 min"], 0, marks=pytest.mark.reports("not-simulated/assumed")),
    ],
)
def test_large_metadata_are_a_gap_and_an_idle_channel_a_warning(
    world, run, size, pause, words, status
):
    def main():
        channel = grpc.insecure_channel(TARGET)
        code_of(channel, metadata=[("k", "x" * size)])
        time.sleep(pause)
        return code_of(channel)

    assert run(main) == "OK"
    for part, text in zip(words, world.simulation.limits_met, strict=True):
        assert part in text
    assert judge(Coverage(), warnings=world.simulation.limits_met).exit_status == status


def test_a_call_that_grpcio_would_retry_is_a_gap(world, run):
    def main():
        server, channel = serve(), grpc.insecure_channel("b:50051")
        code_of(channel)
        running = channel.unary_unary("/S/Sleep").future(b"1")
        time.sleep(0.1)
        server.stop(2)
        return code_of(channel), running.code().name

    assert run(main) == ("UNAVAILABLE", "OK")
    (warning,) = world.simulation.limits_met
    assert "would retry" in warning


@pytest.mark.parametrize("is_up", [False, True])
def test_a_dropped_channel_is_closed_after_its_last_call(run, is_up):
    async def main():
        _server = is_up and serve()
        call = grpc.aio.insecure_channel("b:50051").unary_unary("/S/Echo")(b"")
        code = await call.code()
        await asyncio.sleep(0.1)
        return code.name, Engine.of(current.thread.process).subchannels

    assert run(lambda: asyncio.run(main())) == ("OK" if is_up else "UNAVAILABLE", {})


def test_a_handler_of_a_signal_stops_a_server_gracefully(run):
    def main():
        server = serve()
        signal.signal(signal.SIGALRM, lambda *_: server.stop(9).wait())
        signal.alarm(1)
        future = grpc.insecure_channel("b:50051").unary_unary("/S/Sleep").future(b"2")
        return timed(server.wait_for_termination), future.code().name

    assert run(main) == ((False, 2), "OK")


@pytest.mark.usefixtures("server")
def test_a_function_of_the_test_calls_a_server(world):
    async def ask(_):
        async with grpc.aio.insecure_channel(TARGET) as channel:
            return await channel.unary_unary("/S/Echo")(b"x")

    assert world.call("b", ask) == b"x"


@pytest.mark.usefixtures("server")
def test_the_timeline_of_a_sweep_shows_methods_messages_and_statuses(world, run):
    timeline = Timeline(world)

    def main():
        channel = grpc.insecure_channel(TARGET)
        return code_of(channel, "Number", b"7"), code_of(channel, "Missing")

    run(main)

    assert {event.subject for event in timeline.events if event.kind == "delivery"} >= {
        *("control frames of HTTP/2", "`Number 7`", "`7 end`"),
        *("`Missing (all fields 0/false)`", "`UNIMPLEMENTED Method not found!`"),
    }


def test_a_stopping_server_delivers_a_large_response(world, run):
    def answer_and_stop():
        def answer(*_):
            server.stop(5)
            return bytes(4_000_000)

        server, handlers = serve(), {"Large": grpc.unary_unary_rpc_method_handler(answer)}
        server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("S", handlers)])
        server.wait_for_termination()

    world.hosts["a"].run_program(answer_and_stop, may_exit=True)
    world.run_for(0.1)
    assert run(lambda: code_of(grpc.insecure_channel(TARGET), "Large")) == "OK"


@pytest.mark.usefixtures("server")
@pytest.mark.parametrize(("seconds", "code"), [(10, "OK"), (30, "DEADLINE_EXCEEDED")])
def test_a_server_gives_up_a_client_that_confirms_nothing_for_20_seconds(world, run, seconds, code):
    world.inject(Partition([["a"], ["b"]], start=At(1), end=For(seconds)))
    assert run(lambda: code_of(grpc.insecure_channel(TARGET), "Sleep", b"2", timeout=99)) == code


@pytest.mark.usefixtures("server")
def test_a_future_takes_an_infinite_timeout(run):
    def main():
        return grpc.insecure_channel(TARGET).unary_unary("/S/Echo").future(b"x").result(math.inf)

    assert run(main) == b"x"


def test_an_iterator_of_requests_sees_the_context_of_its_caller(run, server):
    tenant = ContextVar("tenant", default=b"nobody")

    def main():
        tenant.set(b"shop")
        echo = grpc.insecure_channel(TARGET).stream_unary("/S/Echo")
        return echo(tenant.get() for _ in range(1))

    assert run(main) == b"shop"
