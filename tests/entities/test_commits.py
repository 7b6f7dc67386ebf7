"""The requests to a hot entity share commits, and each keeps its own outcome and observer."""

from collections import Counter
from contextlib import contextmanager
from contextvars import ContextVar

import pytest

from kactors.entities import ClusterUnavailable, OutcomeUnknown
from kactors.entities.replicated_store import ReplicatedStore
from kactors.runtime import sleep
from tests.entities.notebooks import (
    Append,
    Erase,
    Missing,
    Note,
    Notebook,
    Read,
    Site,
    call,
    tables,
    together,
)
from tests.entities.scripts import Scripted, post, run

pytestmark = pytest.mark.slow


def test_a_burst_needs_few_commits_and_its_errors_undo_only_their_own_changes():
    site = Site()
    site.ask(Note(""))
    results = together(site, *[call(site, "1", Note("a")), call(site, "1", Erase("x"))] * 100)
    assert [type(result) for result in results] == [type(None), Missing] * 100
    assert site.ask(Read()) == "a" * 100
    assert tables(site).versions["Notebook:1"] < 8


def test_a_read_that_waits_for_a_commit_stores_no_answer():
    class Patient(Notebook):
        async def read(self, _: Read) -> str:
            await sleep(0)
            return "an answer"

    site = Site(Patient)
    for _ in range(5):
        together(site, *[call(site, "1", Note("a")), call(site, "1", Read())] * 3)
        site.world.run_for(0.2)
        assert b"an answer" not in tables(site).data["Patient:1"]


def test_large_answers_in_a_burst_all_arrive():
    class Loud(Notebook):
        def append(self, request: Append) -> str:
            self.state.lines.append(request.text)
            return "x" * (100_000 + len(self.state.lines))

    site = Site(Loud)
    answers = together(site, *[call(site, "1", Append("a"))] * 10)
    assert sorted(map(len, answers)) == list(range(100_001, 100_011))


def test_only_the_requests_of_a_failed_write_are_in_doubt_and_no_read_shows_them(monkeypatch):
    seen = []

    class Curious(Notebook):
        async def append(self, _: Append) -> str:
            seen.extend(self.state.lines)
            await sleep(0)
            return ""

    async def fail(_store, _rows):
        await sleep(0.2)
        site.client._views.placement.owner = lambda _: None  # so that nothing is repeated
        raise OSError("lost")

    def later(seconds, request):
        async def ask():
            await sleep(seconds)
            return await call(site, "1", request, timeout=1)()

        return ask

    monkeypatch.setattr(ReplicatedStore, "save", fail)
    site = Site(Curious)
    site.ask(Read())
    requests = Note("a"), Note("b"), Read(), Append("c")
    errors = together(site, *(later(0.02 * place, one) for place, one in enumerate(requests)))
    assert [type(error) for error in errors] == [OutcomeUnknown, *[ClusterUnavailable] * 3]
    assert not seen, "a handler that waits sees only what is stored"


def test_observers_see_each_message_with_its_headers_and_its_error():
    outcomes, trace, traces = Counter(), ContextVar("trace"), []

    @contextmanager
    def observe(exchange):
        if not exchange.tag.startswith("tests."):
            yield
            return
        if exchange.side == "client":
            exchange.headers["trace"] = repr(exchange.message)
        token, error = trace.set(exchange.headers.get("trace")), None
        try:
            yield
        except Exception as raised:
            error = type(raised).__name__
            raise
        finally:
            trace.reset(token)
            outcomes[exchange.side, type(exchange.message).__name__, error] += 1

    site = Site(Scripted, observer=observe)
    burst = [run(lambda _: traces.append(trace.get())) for _ in range(20)]
    together(site, *(call(site, "1", request) for request in burst))
    assert sorted(traces) == sorted(map(repr, burst))
    for request in (run(lambda _: 1 / 0), Erase("x"), post("2", Note("a"))):
        together(site, call(site, "1", request))
    site.world.run_for(1)
    assert outcomes == {
        ("client", "Run", None): 21,
        ("server", "Run", None): 21,
        ("client", "Run", "EntityFailed"): 1,
        ("server", "Run", "ZeroDivisionError"): 1,
        ("client", "Erase", "Missing"): 1,
        ("server", "Erase", "Missing"): 1,
        ("server", "Note", None): 1,
    }
