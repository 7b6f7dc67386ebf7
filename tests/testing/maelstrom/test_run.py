"""Programs as nodes: their clocks, their failures, and the bugs that are found in them."""

import sys
from contextlib import closing
from pathlib import Path
from statistics import mean

import attrs
import pytest

from kactors.evidence.notice import Notice
from kactors.faults import At, FaultPlan, For, Kill, Partition, Pause
from kactors.testing.maelstrom import cluster
from kactors.testing.maelstrom.process import why_no_tracer
from kactors.testing.maelstrom.run import MaelstromOutcome, ProgramSubject, run_test
from kactors.testing.maelstrom.settings import Settings

EXAMPLES = Path(__file__).parents[3] / "docs" / "guides" / "maelstrom"

#: A node that polls its input, counts its starts in a file, and logs how often it has polled.
POLLING_NODE = """
import json, os, select, sys, time
polls = 0
while True:
    polls += 1
    if not select.select([sys.stdin], [], [], 0)[0]:
        if "sleep" in sys.argv:
            time.sleep(0.001)
        continue
    request = json.loads(sys.stdin.readline())
    body = request["body"]
    answer = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    if "echo" in body:
        answer["echo"] = body["echo"]
    else:
        with open("starts", "a") as file:
            print(os.environ.get("NOTE"), file=file)
    print(polls, file=sys.stderr)
    print(json.dumps({"src": request["dest"], "dest": request["src"], "body": answer}), flush=True)
"""

pytestmark = pytest.mark.skipif(bool(why_no_tracer()), reason="needs Linux and a C compiler")


@pytest.fixture(params=["virtual time", "real time"])
def real_time(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> bool:
    """Run a test with the tracer, and as on a machine without one."""
    if request.param == "real time":
        monkeypatch.setattr(cluster, "why_no_tracer", lambda: "there is no compiler")
    return request.param == "real time"


def settings(folder: Path, name: str, **changes: object) -> Settings:
    """Return the settings of a short test of an example."""
    workload = {"counter": "pn-counter", "ids": "unique-ids", "store": "lin-kv", "logs": "kafka"}
    base = Settings(
        workload=workload.get(name, name),
        command=(str(EXAMPLES / f"{name}.py"),),
        folder=folder,
        node_count=3,
        concurrency=3,
        time_limit=4.0,
        rate=10.0,
    )
    return attrs.evolve(base, **changes)  # type: ignore[arg-type]


def echo_settings(folder: Path, *arguments: str, **changes: object) -> Settings:
    """Return the settings of a test of one `POLLING_NODE`."""
    command = (sys.executable, "-S", "-c", POLLING_NODE, *arguments)
    return settings(folder, "echo", command=command, node_count=1, concurrency=1, **changes)


@pytest.mark.slow
@pytest.mark.parametrize("pause", ["sleep", "none"])
def test_an_idle_loop_polls_rarely_and_still_answers_at_once(tmp_path: Path, pause: str) -> None:
    outcome = run_test(echo_settings(tmp_path, pause, time_limit=20.0, rate=0.5))
    requests, answers = outcome.events[::2], outcome.events[1::2]
    waits_ns = [ok.time_ns - call.time_ns for call, ok in zip(requests, answers, strict=True)]

    assert outcome.problems == ()
    assert int((tmp_path / "n0.log").read_text().split()[-1]) < 2000  # instead of 20,000 or more
    assert max(waits_ns) < 2_000_000


@pytest.mark.slow
def test_the_library_of_the_examples_handles_messages_that_arrive_together(tmp_path: Path) -> None:
    plan = FaultPlan((Pause("n0", start=At(0.5), end=For(1)),))
    outcome = run_test(settings(tmp_path, "ids", node_count=1, time_limit=1.0, plan=plan))

    assert outcome.answered == outcome.requests


def test_a_node_has_the_users_variables_and_keeps_its_files_when_it_is_killed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("NOTE", "started")
    plan = FaultPlan((Kill("n0", start=At(1), end=For(1)),))
    run_test(echo_settings(tmp_path, "sleep", plan=plan))

    assert (tmp_path / "n0" / "starts").read_text() == "started\nstarted\n"


def test_the_folder_of_a_test_is_replaced_only_by_a_complete_one(tmp_path, monkeypatch):
    subject = ProgramSubject(echo_settings(tmp_path, "sleep", time_limit=0.5))
    test = subject.draw(0, 0)
    test.folder.mkdir()
    (test.folder / "n1.log").write_text("earlier")

    def interrupt(_cluster):
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(cluster.Cluster, "run", interrupt)
        with pytest.raises(KeyboardInterrupt):
            subject.run(test)
    assert [file.read_text() for file in tmp_path.glob("*/*")] == ["earlier"]
    subject.run(test)
    names = {file.name for file in tmp_path.glob("*/*")}
    assert names == {".gitignore", "history.jsonl", "results.json", "n0", "n0.log"}


def test_crashes_differ_by_their_cause(tmp_path):
    signatures = []
    for error in ("KeyError: 7", "KeyError: 8", "ValueError: no leader"):
        command = ("/bin/sh", "-c", f"echo '{error}' >&2; exit 1")
        subject = ProgramSubject(settings(tmp_path, "echo", command=command, node_count=1))
        outcome = subject.run(subject.draw(0, 0))
        signatures.append(subject.signature(outcome))
    assert signatures[0] == signatures[1] != signatures[2]


def test_requests_are_answered_with_and_without_the_tracer(tmp_path: Path, real_time: bool) -> None:
    outcome = run_test(echo_settings(tmp_path, "sleep", time_limit=0.5))

    assert outcome.problems == ()
    assert outcome.answered > 0
    assert outcome.real_time == real_time


@pytest.mark.usefixtures("real_time")
@pytest.mark.parametrize(
    ("text", "mode", "problem"),
    [
        ("print()", 0o644, "make it executable with 'chmod +x"),
        ("print()", 0o755, "begin it with a line such as '#!/usr/bin/env python3'"),
        ("#!/usr/bin/absent\n", 0o755, "the interpreter in its first line is not installed"),
        ("#!/bin/sh\necho I am up; read line", 0o755, "a line that is not JSON"),
        ("#!/bin/sh\necho oops >&2; exit 3", 0o755, "status 3; it wrote to standard error:\noops"),
        ("#!/bin/sh\nexit 255", 0o755, "with exit status 255"),
    ],
)
def test_a_broken_program_ends_the_test_with_the_reason(
    tmp_path: Path, text: str, mode: int, problem: str
) -> None:
    program = tmp_path / "node"
    program.write_text(text)
    program.chmod(mode)
    outcome = run_test(settings(tmp_path / "run", "echo", command=(str(program),), node_count=1))

    assert problem in outcome.problems[0]


@pytest.mark.slow
def test_a_message_that_is_sent_once_is_lost_in_a_partition(tmp_path: Path) -> None:
    cut = FaultPlan((Partition((("n0",), ("n1", "n2")), start=At(1), end=For(2)),))
    healthy = run_test(settings(tmp_path / "a", "broadcast", plan=FaultPlan()))
    broken = run_test(settings(tmp_path / "b", "broadcast", plan=cut))
    again = run_test(settings(tmp_path / "c", "broadcast", plan=cut))

    assert healthy.problems == ()
    assert broken.problems[0].startswith("lost: ")
    assert again.events == broken.events


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "nemesis", "first", "problem"),
    [
        ("counter", "packet", 0, "after the recovery, instead of"),
        ("ids", "clock", 9, "both got the id"),
        ("store", "partition", 0, "not linearizable"),
        ("logs", "partition", 1, "inconsistent offsets"),
    ],
)
def test_the_bugs_of_the_examples_are_found(
    tmp_path: Path, name: str, nemesis: str, first: int, problem: str
) -> None:
    """The seeds before the ``first`` do not show it."""
    for seed in range(first, 20):
        changes = {"nemesis": (nemesis,), "nemesis_interval": 3.0, "time_limit": 15.0}
        changes["latency_ms"] = 20.0
        outcome = run_test(settings(tmp_path / str(seed), name, seed=seed, **changes))
        if outcome.problems:
            assert problem in "\n".join(outcome.problems)
            return
    pytest.fail("no test has found it")


@pytest.mark.slow
def test_the_named_faults_strike_nodes_by_their_roles(tmp_path: Path) -> None:
    nemesis = ("stop", "bounce-majority", "bridge")
    changes = {"nemesis": nemesis, "nemesis_interval": 0.7, "seed": 1}

    outcome = run_test(settings(tmp_path, "broadcast", **changes))

    assert "@leader" in outcome.plan.hosts()
    assert all(outcome.faults[kind].fired for kind in ("Stop", "Bounce", "Bridge"))


@pytest.mark.parametrize("distribution", ["uniform", "exponential"])
@pytest.mark.parametrize("mean_ms", [0.001, 100])
def test_a_message_overtakes_slower_ones(tmp_path: Path, distribution: str, mean_ms: float) -> None:
    test = settings(tmp_path, "ids", latency_ms=mean_ms, latency_dist=distribution)
    with closing(cluster.Cluster(test, None)) as nodes:
        link = nodes.world.network.rules.link("n0", "n1")
        delays_ns = [link.judge(0, 0, 1)[0] for _ in range(500)]

    assert delays_ns != sorted(delays_ns)
    assert mean(delays_ns) / 1e6 == pytest.approx(mean_ms, rel=0.15, abs=0.02)


def test_two_panics_of_rust_are_two_failures(tmp_path: Path) -> None:
    crash = "n0 exited:\nthread 'main' panicked at src/main.rs:1:1:\n"
    problems = tuple(Notice("member-exited", crash + why) for why in ("no key", "overflow"))
    outcome = MaelstromOutcome(
        settings=settings(tmp_path, "ids"), problems=problems,
        facts={}, events=(), plan=FaultPlan(), virtual_s=0, real_time=False,
    )  # fmt: skip

    assert len(outcome.violations) == 2
