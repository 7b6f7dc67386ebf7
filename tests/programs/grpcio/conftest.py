"""A server with a few methods, and blocking functions as programs."""

import time
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest

from kactors.programs.native import NativeUnavailable, check_available


def endless(request, context):
    while True:
        yield request


def serve(address="[::]:50051", workers=4, **options):
    """Return a running server whose methods echo, sleep, parse and stream without end."""
    handlers = {
        "Echo": grpc.unary_unary_rpc_method_handler(lambda request, _: request),
        "Sleep": grpc.unary_unary_rpc_method_handler(
            lambda text, _: time.sleep(float(text)) or b""
        ),
        "Number": grpc.unary_unary_rpc_method_handler(lambda number, _: b"%d" % number, int),
        "Endless": grpc.unary_stream_rpc_method_handler(endless),
    }
    server = grpc.server(ThreadPoolExecutor(workers), **options)
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("S", handlers)])
    server.port = server.add_insecure_port(address)
    server.start()
    return server


def code_of(channel, method="Echo", request=b"", **options):
    """Return the name of the status with which a call ends."""
    return channel.unary_unary(f"/S/{method}").future(request, **options).code().name


@pytest.fixture
def tracer():
    try:
        check_available()
    except NativeUnavailable as reason:
        pytest.skip(str(reason))


@pytest.fixture
def run(world):
    """Return a function that runs a program on the host ``b``, and returns its result."""

    def run_program(main):
        results = []
        program = world.hosts["b"].run_program(lambda: results.append(main()), may_exit=True)
        world.run_until(lambda: bool(program.exits), timeout=2000)
        if program.exits[0].error is not None:
            raise program.exits[0].error
        return results[0]

    return run_program


@pytest.fixture
def server(world):
    """Start `serve` on the host ``a``."""
    world.hosts["a"].run_program(lambda: serve().wait_for_termination())
    world.run_for(0.1)
