"""The commands around one scenario: run, list, verify, replay, shrink."""

import json
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from kactors.cli.main import main
from kactors.scenario.campaigns import verify
from kactors.scenario.campaigns.verify import Fingerprint
from tests.scenario.tiny import QUICK_LINES

#: The pods do not run while the node is down.
FAILING = QUICK_LINES.replace('Eventually("up again", Ready("web"), after=5)',
                              'Always("all run", Running("web", 2))').replace(
    "import At,", "import Always, At, Running,"
)  # fmt: skip


def call(*arguments: object) -> Result:
    """Call the command."""
    return CliRunner().invoke(
        main, [str(argument) for argument in arguments], catch_exceptions=False
    )


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a folder with a scenario that holds and one that does not; work in another one."""
    (tmp_path / "work").mkdir()
    monkeypatch.chdir(tmp_path / "work")
    scenarios = tmp_path / "scenarios"
    scenarios.mkdir()
    (scenarios / "tiny.py").write_text(QUICK_LINES)
    (scenarios / "failing.py").write_text(FAILING.replace('"tiny"', '"failing"'))
    return scenarios


def read(path: Path) -> Any:
    """Return what a command has written."""
    return json.loads(path.read_text())


def test_a_scenario_that_holds_ends_with_0(folder: Path) -> None:
    """People read goals, faults and the token; programs read JSON."""
    report = folder / "out.json"
    done = call("run", folder / "tiny.py", "--seed", 3, "--json", report)
    assert done.exit_code == 0, done.output
    assert "tiny, seed 3: held" in done.output
    assert "yes  up again" in done.output
    assert "Bounce 1/1/1" in done.output
    found = read(report)
    assert (found["verdict"], found["seed"]) == ("held", 3)
    assert found["replay"] in done.output


@pytest.mark.slow
def test_a_scenario_that_does_not_ends_with_1(folder: Path) -> None:
    done = call("run", folder / "failing.py", "--seed", 1, "--json", "-", "--junit", "junit.xml")
    assert done.exit_code == 1
    text = Path("junit.xml").read_text()
    assert '<testcase classname="failing" name="seed 1"' in text
    assert "all run: " in text
    assert f"--scenarios={folder / 'failing.py'}" in text
    found = json.loads(done.stdout)
    assert found["violations"][0]["signature"] == "goal: all run"
    names = sorted(path.name for path in Path("replays").glob("[!.]*"))
    assert names == ["failing_1_goal_all_run.html", "failing_1_goal_all_run.py"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "option"), [("run", "--junit"), ("run", "--timeline"), ("replay", "--report")]
)
def test_a_printed_result_is_not_followed_by_text(folder: Path, command: str, option: str) -> None:
    done = call(command, folder / "tiny.py", option, "-")
    assert (done.exit_code, done.stdout.rstrip()[-1] in ">}") == (0, True)


@pytest.mark.slow
def test_a_run_that_goes_on_has_saved_its_first_violation(folder: Path) -> None:
    """The replay file is there before the run ends; the text says what users felt."""
    done = call("run", folder / "failing.py", "--seed", 1, "--keep-going")
    assert done.exit_code == 1
    assert "kactors replay replays/failing_1_goal_all_run.py" in done.stderr
    assert "violated at 2.0 s: all run: 0 of 2" in done.stderr
    assert "A node goes and comes." in done.stdout


@pytest.mark.slow
def test_ctrl_c_ends_a_run_with_a_result(folder: Path) -> None:
    """The goals that were not judged are named, and the files of options are whole."""
    press = (
        "import os, signal\n"
        "from kactors.scenario import Predicate\n\n\n"
        "class Press(Predicate):\n"
        "    def missing(self, view):\n"
        "        if 4 <= view.now_s < 5:\n"
        "            os.kill(os.getpid(), signal.SIGINT)\n"
        "        return 'waiting'\n"
    )
    text = QUICK_LINES.replace("\nSCENARIO", f"\n{press}\nSCENARIO").replace(
        'Ready("web")', "Press()"
    )
    (folder / "tiny.py").write_text(text.replace("after=5", "after=2"))
    done = call("run", folder / "tiny.py", "--json", folder / "out.json", "--report", "out.html")
    assert done.exit_code == 3
    assert "tiny, seed 0: INCONCLUSIVE: it was interrupted" in done.stdout
    assert "not judged  up again" in done.stdout
    result = read(folder / "out.json")
    assert (result["verdict"], result["complete"]) == ("inconclusive", False)
    assert "</html>" in Path("out.html").read_text(encoding="utf-8")
    assert not Path("replays").exists()


@pytest.mark.slow
def test_a_run_at_its_time_limit_is_incomplete_and_not_called_interrupted(folder, monkeypatch):
    monkeypatch.setattr("kactors.search.limits.Limits.is_late", lambda _: True)

    done = call("run", folder / "tiny.py", "--json=out.json", "--report=out.html")

    result = read(Path("out.json"))
    assert (done.exit_code, result["verdict"], result["complete"]) == (3, "inconclusive", False)
    assert "tiny, seed 0: INCONCLUSIVE: the time limit ended it" in done.stdout
    assert "interrupted" not in done.output.lower() + Path("out.html").read_text(encoding="utf-8")


def test_a_broken_file_ends_with_2(folder: Path) -> None:
    path = folder / "tiny.py"
    path.write_text(QUICK_LINES.replace("goals=(", "gaols=("))
    done = call("run", path)
    assert done.exit_code == 2
    assert "has no field 'gaols': did you mean 'goals'?" in done.output
    assert f"{path}:6:" in done.output
    assert call("run", folder / "nothing.py").exit_code == 2
    assert call("list", "--scenarios", folder).exit_code == 2


@pytest.mark.slow
def test_faults_of_a_manifest_are_repeated_and_an_error_if_they_strike_nothing(
    folder: Path,
) -> None:
    manifest = folder / "kill.yaml"
    text = (
        "kind: PodChaos\nmetadata: {name: kill}\n"
        "spec: {action: pod-kill, mode: one, selector: {labelSelectors: {app: web}}}\n"
    )
    manifest.write_text(text)
    command = f"run {folder / 'tiny.py'} --seed 1 --fault-plan {manifest} --no-lean --reference"
    struck = call(*command.split())
    manifest.write_text(text.replace("web", "wbe"))
    missed = call(*command.split())

    assert struck.exit_code == 0, struck.output
    assert "DeletePods 1/1/1" in struck.stdout
    assert f"replay: kactors {command}\n" in struck.stdout
    assert missed.exit_code == 2
    assert f"the faults of {manifest} affected nothing: no pod" in missed.stderr


@pytest.mark.slow
def test_a_trace_and_a_timeline_are_written_if_wanted(folder: Path) -> None:
    lines, perfetto, timeline = (folder / name for name in ("a.jsonl", "a.json", "t.json"))
    call("run", folder / "tiny.py", "--trace", lines, "--timeline", timeline)
    call("run", folder / "tiny.py", "--trace", perfetto, "--paranoid")
    assert json.loads(lines.read_text().splitlines()[0])["sequence"] >= 1
    assert read(perfetto)["traceEvents"]
    assert read(timeline)["faults"][0]["kind"] == "Bounce"
    assert len(read(timeline)["samples"]) > 10


def test_what_there_is_is_listed(folder: Path) -> None:
    done = call("list", "--scenarios", folder)
    assert done.exit_code == 0
    assert "tiny.py" in done.output
    assert "A node goes and comes." in done.output
    assert "TornWrite" in done.output
    assert "over" in done.output.partition("Oracles:")[2]
    found = json.loads(call("list", "--scenarios", folder, "--json", "-").output)
    assert found["scenarios"][str(folder / "tiny.py")] == "A node goes and comes."
    assert {"TornWrite", "Cut"} <= set(found["faults"])
    assert found["oracles"]["over-commit"]


def test_a_run_is_replayed_from_its_token(folder: Path) -> None:
    first = json.loads(call("run", folder / "tiny.py", "--seed", 5, "--json", "-").output)
    done = call("replay", first["replay"], "--scenarios", folder, "--json", folder / "r.json")
    assert done.exit_code == 0
    assert read(folder / "r.json")["digest"] == first["digest"]
    assert "warning" not in done.output

    (folder / "tiny.py").write_text(QUICK_LINES.replace("end=For(3)", "end=For(2)"))
    parts = first["replay"].split(":")
    other = ":".join([parts[0], "0.0+other", *parts[2:]])
    done = call("replay", other, "--scenarios", folder)
    assert "this was run by kactors 0.0+other" in done.output
    assert done.output.count("warning") == 1
    done = call("replay", first["replay"], "--scenarios", folder)
    assert "this is a different run" in done.output


@pytest.mark.parametrize(
    ("token", "problem"),
    [("nonsense", "is not a replay token"), ("kactors-1:a:nobody:1:b", "there is no ")],
)
def test_what_cannot_be_replayed_ends_with_2(folder: Path, token: str, problem: str) -> None:
    done = call("replay", token, "--scenarios", folder)
    assert done.exit_code == 2
    assert problem in " ".join(done.output.split())


def test_a_failing_run_is_shrunk_to_a_file_that_fails(folder: Path) -> None:
    out = folder / "small.py"
    done = call("shrink", folder / "failing.py", "--seed", 1, "--out", out, "--json", "-")
    assert done.exit_code == 1
    found = json.loads(done.stdout)
    assert f"saved: {out}" in done.stderr
    assert (found["signature"], found["faults"], found["file"]) == ("goal: all run", 1, str(out))
    again = call("replay", out)
    assert again.exit_code == 1
    assert "all run: 0 of 2" in again.output
    held = call("shrink", folder / "tiny.py")
    assert (held.exit_code, "the run does not fail" in held.output) == (0, True)


def test_a_run_that_repeats_is_verified(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    runs = [Fingerprint(9, "a", (), "held", ())] * 2
    monkeypatch.setattr("kactors.scenario.campaigns.verify.fingerprints", lambda *_, **__: runs)
    done = call("verify", folder / "tiny.py", "--json", folder / "v.json")
    assert done.exit_code == 0
    expected = {"same": True, "digest": "a", "first_difference": None, "verdict": "held"}
    assert read(folder / "v.json").items() >= expected.items()


@pytest.mark.nightly
def test_a_run_that_depends_on_hashes_is_found_out(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The further run that every program gets has another hash seed than this one.
    monkeypatch.setattr(verify, "_WAYS", verify._WAYS[1:])
    program = folder / "shuffled.py"
    program.write_text(
        "import asyncio\n"
        "async def main():\n"
        "    _, writer = await asyncio.open_connection('kubernetes.default.svc', 6443)\n"
        "    for word in {'alpha', 'beta', 'gamma', 'delta', 'epsilon'}:\n"
        "        writer.write(word.encode())\n"
        "        await asyncio.sleep(0.1)\n"
        "asyncio.run(main())\n"
    )
    assert_that_it_does_not_repeat(folder, program)


@pytest.mark.slow
def test_the_first_event_in_which_runs_differ_is_named(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The runs are made in this process, and the program is told the hash seed of each."""

    def run_here(
        path: Path, seed: int, ways: Any, keep: Any = None, program: str = "", *_: Any, **__: Any
    ) -> list[Fingerprint]:
        request = {"path": path, "seed": seed, "keep": keep, "paranoid": False, "times": 1}
        reports = (
            verify._fingerprint_report(request | {"program": f"{program} {way.hash_seed}"})
            for way in ways
        )
        return [verify._parse_fingerprint(json.dumps(report), path) for report in reports]

    monkeypatch.setattr(verify, "fingerprints", run_here)
    monkeypatch.setattr(verify, "_WAYS", verify._WAYS[1:])
    program = folder / "shuffled.py"
    program.write_text(
        "import socket, sys\n"
        "server = socket.create_connection(('kubernetes.default.svc', 6443))\n"
        "server.sendall(sys.argv[1].encode())\n"
    )
    assert_that_it_does_not_repeat(folder, program)


def assert_that_it_does_not_repeat(folder: Path, program: Path) -> None:
    (folder / "tiny.py").write_text(
        "from kactors.scenario import Scenario, Topology\n"
        "TOPOLOGY = Topology.of(masters=1, nodes=0, dns_replicas=0, detail='fast')\n"
        "SCENARIO = Scenario(name='tiny', topology=TOPOLOGY, chaos_s=1)\n"
    )
    options = ("--program", f"python {program}", "--replays", "kept", "--json", "-")
    done = call("verify", folder / "tiny.py", *options)
    assert done.exit_code == 1
    difference = json.loads(done.stdout)["first_difference"]
    assert "differ at event" in difference
    assert "shuffled/tcp" in difference
    (saved,) = Path("kept").glob("tiny_0_not_repeatable.py")
    assert "differ at event" in saved.read_text()


@pytest.mark.slow
@pytest.mark.parametrize("finished", [0, 1])
def test_an_interrupted_verification_says_what_it_knows(
    folder: Path, monkeypatch: pytest.MonkeyPatch, finished: int
) -> None:
    """That two runs differ is said even if the first different event was not found yet."""
    comparisons = iter(range(9))

    def runs(*_: Any, **__: Any) -> list[Fingerprint]:
        if next(comparisons) >= finished:
            raise KeyboardInterrupt
        return [Fingerprint(9, digest, (), "held", ()) for digest in ("a", "b")]

    monkeypatch.setattr("kactors.scenario.campaigns.verify.fingerprints", runs)
    done = call("verify", folder / "tiny.py", "--json", "-")
    assert done.exit_code == (1 if finished else 3)
    found = json.loads(done.stdout)
    assert found["same"] is (False if finished else None)
    assert ("events 0 to 9" in str(found["first_difference"])) == bool(finished)


@pytest.mark.slow
@pytest.mark.reports("scenario-empty")
def test_a_scenario_without_goals_faults_and_steps_is_inconclusive(folder: Path) -> None:
    emptied = "import attrs\nSCENARIO = attrs.evolve(SCENARIO, goals=(), faults=FaultPlan())"
    (folder / "tiny.py").write_text(f"{QUICK_LINES}\n{emptied}")

    done = call("run", folder / "tiny.py")

    assert done.exit_code == 3, done.output
    assert "[scenario-empty:tiny]" in done.stdout
