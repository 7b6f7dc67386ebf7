"""Clients in a scenario use the application, and object when it breaks its promise."""

import asyncio
import time  # noqa: TID251 - in clients, it is the virtual clock
from contextlib import suppress
from urllib.request import urlopen

import attrs
import pytest

from kactors.checking import Get, Put
from kactors.checking.object_models import Call, SetModel
from kactors.forks.forked_process import in_copy
from kactors.scenario import (
    At,
    Bounce,
    Calls,
    Clients,
    FaultPlan,
    For,
    Scenario,
    Topology,
    deployment,
    manifests,
    service,
)  # fmt: skip
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.runner.run import Options, prepare, resume

BASE = Scenario(
    name="clients",
    topology=Topology.of(masters=1, nodes=1, dns_replicas=0),
    workload=(deployment("web", 1), service("web")),
    chaos_s=6,
    converge_s=40,
)
BOUNCE = FaultPlan((Bounce("n1", start=At(2.5), end=For(2)),))


@pytest.fixture(scope="module")
def run():
    """Return a function that runs clients; it returns the violations and the availability."""
    with prepare(BASE, 0, Options(oracles=())) as environment:
        environment.come_up()

        def finish(scenario):
            outcome = resume(environment, scenario, 0)
            return [told.text for told in outcome.violations], outcome.timeline.availability

        yield lambda *clients, **more: in_copy(
            lambda: finish(attrs.evolve(BASE, clients=clients, **more))
        )


def reader(history):
    while history.in_chaos:
        with history.operation(Get("nothing")):
            urlopen("http://web", timeout=1).close()
        time.sleep(0.5)


@pytest.mark.slow
def test_failed_operations_are_counted_and_explained(run):
    violations, (row,) = run(Clients(reader, count=2), faults=BOUNCE)
    assert not violations
    assert (row.service, list(row.not_served_from)) == ("reader", ["reader-1", "reader-2"])
    assert 0 < row.served < row.calls
    assert any("Service web" in problem for problem in row.problems)


def patient(history):
    for _ in range(2):
        with history.operation(Get("nothing")):
            time.sleep(16)
            raise TimeoutError
    with history.operation(Get("nothing")):
        pass


@pytest.mark.slow
def test_a_gap_includes_the_waits_for_long_timeouts(run):
    _, (row,) = run(Clients(patient))
    assert (row.calls, row.served, round(row.longest_gap_s)) == (3, 1, 32)


async def impatient(history):
    for seconds in (5, 0):
        with suppress(TimeoutError):
            async with asyncio.timeout(1):
                with history.operation(Get("nothing")):
                    await asyncio.sleep(seconds)


@pytest.mark.slow
def test_a_cancelled_operation_does_not_wait_until_the_end_of_the_run(run):
    _, (row,) = run(Clients(impatient))
    assert (row.served, round(row.longest_gap_s), row.problems) == (1, 1, {"CancelledError": 1})


def forgetful(history):
    with history.operation(Put("order", 1)):
        time.sleep(1)
    history.wait_until_settled()
    with history.operation(Get("order")) as read:
        read.result = None


@pytest.mark.slow
def test_a_lost_write_is_told_with_the_faults_in_between(run):
    (text,), _ = run(Clients(forgetful), faults=BOUNCE)
    assert "forgetful-1 asked for get 'order'" in text
    assert "though put 'order' = 1 of forgetful-1 had returned ok at 1.0 s" in text
    assert text.endswith("faults in between: Bounce('n1') at 2.5 s")


def unsure(history):
    with history.operation(Put("order", 1)):
        raise TimeoutError
    with history.operation(Put("other", 1)) as write:
        write.refused = "sold out"
    for key in ("order", "other"):
        with history.operation(Get(key)):
            time.sleep(1)


async def adder(history):
    with history.operation(Call("add", 1)):
        await asyncio.sleep(1)
    await asyncio.sleep(1)
    with history.operation(Call("read")) as read:
        read.result = (2,)


def asserting(history):
    with history.operation(Get("order")):
        raise AssertionError("the total is wrong")


def endless(history):
    while history:
        time.sleep(1)


def unreachable(history):
    with history.operation(Get("order")):
        urlopen("http://web:81", timeout=1).close()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("clients", "text"),
    [
        (Clients(unsure), ""),
        (Clients(adder, model=SetModel), "asked for read() at 2.0 s and was told (2,)"),
        (Clients(adder), "the history cannot be checked with the model KeyValue"),
        (Clients(asserting), "asserting-1 raised AssertionError at test_application_clients.py:"),
        (Clients(endless), "endless-1 had not returned at the end of the run"),
        (Clients(unreachable), ":81: no answer; no Service has this address and port"),
    ],
    ids=repr,
)
def test_a_client_is_judged_by_its_history_and_its_end(run, clients, text):
    violations, _ = run(clients)
    assert text in violations[0] if text else not violations, violations


@pytest.mark.parametrize(
    ("make", "remedy"),
    [
        (lambda: Clients(lambda history: history), "defined with def"),
        (lambda: Clients(time.sleep), "defined with def"),
        (lambda: Clients(test_a_client_is_judged_by_its_history_and_its_end), "one argument"),
        (lambda: Clients(reader, count=0), "a number of at least 1"),
        (lambda: Clients(reader, model=SetModel()), "give a class"),
        (lambda: attrs.evolve(BASE, clients=[reader]), "such as Clients"),
        (lambda: attrs.evolve(BASE, clients=[Clients(reader)] * 2), "give each function once"),
        (lambda: attrs.evolve(BASE, images=[7]), "give paths"),
        (lambda: Calls("web", path="health"), "the path of a URL"),
        (lambda: manifests("missing.yaml"), "no file or folder missing.yaml"),
    ],
)
def test_a_mistake_is_refused_with_a_remedy(make, remedy):
    with pytest.raises(InvalidScenario, match=remedy):
        make()


async def careless(history):
    async def audit():
        assert not history.in_chaos

    await asyncio.wait([asyncio.create_task(audit())])


@pytest.mark.slow
def test_an_assertion_in_a_task_of_a_client_is_a_violation(run):
    (violation,), _ = run(Clients(careless))
    assert violation.startswith("nobody has handled AssertionError at test_application_clients.py")
