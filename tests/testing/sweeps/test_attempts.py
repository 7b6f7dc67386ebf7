"""A sweep says which servers the run without faults has not reached, and why."""

import socket
import time  # noqa: TID251 - a simulated program's
from contextlib import suppress
from functools import partial
from pathlib import Path
from unittest.mock import Mock

import pytest

from kactors.search.runner import Runner
from kactors.testing.sweeps.caller import Caller
from kactors.testing.sweeps.run import Run
from kactors.testing.sweeps.search import Sweep
from kactors.testing.sweeps.sweep import _targets
from kactors.testing.sweeps.swept_test import Test as SweptTest


def serve(address="0.0.0.0", after=0):
    time.sleep(after)
    with socket.create_server((address, 7000)) as listener:
        while True:
            listener.accept()[0].close()


def call(*addresses, after=1.5):
    time.sleep(after)
    for address in addresses:
        with suppress(OSError):
            socket.create_connection(address).close()
        time.sleep(1)


def write():
    time.sleep(1.5)
    Path("/var/lib/statistics").write_text("1")


def begun(programs, workload, hosts=None):
    """Return a sweep after its runs without faults, with a server on web and further programs."""

    def setup(world):
        for name, functions in ({"web": [serve]} | programs).items():
            host = world.add_host(name)
            for number, function in enumerate(functions):
                host.run_program(function, name=f"program{number}")

    test = SweptTest(setup, workload, None, 0, 5, 2, 60, 1)
    runs = Mock(
        without_faults=lambda delay: Run(test.put_off(delay), (), test.new_world()).outcome()
    )
    search, world = Sweep(runs, Runner(), Caller(), wants_all=False), test.new_world()
    search.begin(_targets(hosts, ["kill"], world), Run(test, (), world).outcome())
    return search


def warnings_of(programs, workload=lambda: call(("web", 7000), after=0), hosts=None):
    warnings = begun(programs, workload, hosts).result().warnings
    return {one.id: str(one) for one in warnings if one.code != "runs-left"}


RIGHT, WRONG = partial(call, ("db", 7000)), partial(call, ("db", 7001))


@pytest.mark.slow
@pytest.mark.parametrize("others", [{}, {"worker": [RIGHT]}])
@pytest.mark.parametrize("hosts", [None, ["web"], ["db"]])
def test_a_service_whose_connections_are_all_refused_is_a_warning(others, hosts):
    warnings = warnings_of({"web": [serve, WRONG], "db": [serve], **others}, hosts=hosts)

    assert [*warnings] == [cause := "host-without-fault:db:web:7001"]
    assert "from web to db:7001 was refused" in warnings[cause]
    assert "db listens only on 0.0.0.0:7000" in warnings[cause]


def test_the_refusal_of_an_optional_server_does_not_hide_another_one():
    warnings = warnings_of({"web": [serve, partial(call, ("db", 7001), ("db", 9187))], "db": []})

    assert [*warnings] == ["host-without-fault:db:web:7001", "host-without-fault:db:web:9187"]


def test_a_server_on_whose_host_the_workload_starts_a_program_is_no_warning():
    def migrate(world):
        world.hosts["db"].run_program(write)
        call(("web", 7000))

    assert not warnings_of({"db": [serve]}, migrate)


def test_a_server_that_only_works_by_itself_is_a_warning_if_it_is_to_get_faults():
    programs = {"db": [serve, write]}

    assert "db had no part in the workload" in warnings_of(programs)["host-without-fault:db"]
    assert not warnings_of(programs, hosts=["web"])


@pytest.mark.parametrize(
    "programs",
    [
        pytest.param({"db": [write]}, id="no server"),
        pytest.param({"db": [serve], "replica": [serve, RIGHT]}, id="background"),
        pytest.param(
            {"db": [partial(serve, after=8)], "worker": [partial(call, *[("db", 7000)] * 9)]},
            id="late server",
        ),
        pytest.param(
            {"web": [serve, partial(call, ("::1", 7000), ("127.0.0.1", 7000))]}, id="IPv6 first"
        ),
    ],
)
def test_ordinary_hosts_are_no_warning(programs):
    assert not warnings_of(programs)


def test_a_refusal_is_no_warning_after_a_connection_from_the_setup():
    def serve_once():
        with socket.create_server(("0.0.0.0", 7000)) as listener:
            listener.accept()[0].close()

    def connect_twice():
        time.sleep(0.1)
        with socket.create_connection(("db", 7000)):
            RIGHT()

    assert not warnings_of({"db": [serve_once], "worker": [connect_twice]})


@pytest.mark.parametrize(
    ("program", "port", "reason"),
    [
        (serve, 7001, "web listens only on 0.0.0.0:7000"),
        (
            partial(serve, "127.0.0.1"),
            7000,
            "web listens only on 127.0.0.1:7000, and no other host can reach a loopback address",
        ),
        (partial(serve, after=30), 7000, "nothing listens on web"),
        (write, 7000, "nothing listens on web, and program0 has exited with status 0"),
    ],
)
def test_a_workload_without_success_is_told_why_it_was_refused(program, port, reason):
    search = begun({"web": [program]}, lambda: call(("web", port)))

    lack = Caller().judge(search.coverage()).reason
    assert lack.endswith(
        f"it failed with web:{port} (connection refused: {reason}). "
        "Check its addresses, and that the setup starts the services"
    )
