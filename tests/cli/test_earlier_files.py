"""No command replaces a file by anything but a complete new one."""

import errno
import os
import shlex
import sys
from datetime import UTC, datetime
from pathlib import Path

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.cluster.live.data_directory import DataDirectory
from kactors.console.safe_output import NewFile, replace_file, replace_files
from kactors.forks.forked_process import in_copy
from kactors.resilience import command as release_command
from kactors.search.failure_files import FailureFiles
from kactors.search.run_summary import Run
from tests.cli.commands import COMMANDS, output_options, output_words
from tests.resilience.small_cluster import small_cluster
from tests.testing.stores.test_single_runs import STORE

ROOT = Path(__file__).parents[2]
WEB = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: "web:1"}]}
"""
SCENARIO = """
apiVersion: kactors.dev/v1
kind: Scenario
topology: {masters: 1, nodes: 1, dnsReplicas: 0, detail: fast}
workload: [{deployment: web, replicas: 1, behaviour: {log: hello}}]
chaos: 2s
"""
FILES = {
    "web.yaml": WEB,
    "typo.yaml": WEB.replace("containers", "containres"),
    "holds.yaml": SCENARIO,
    "fails.yaml": SCENARIO + "goals: [{always: {not: {ready: web}}}]",
    "broken.yaml": "apiVersion: kactors.dev/v1\nkind: Scenario\nchaos: [",
    "dump.yaml": "{apiVersion: v1, kind: Node, metadata: {name: n1}}\n---\n"
    "{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: a, image: a}]}}",
    "history.edn": "{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value 1}",
    "jobs.csv": "name,arrival,duration,cpu\na,0,1,1\n",
    "store.py": STORE.format(seconds=0),
}
IDS = ROOT / "docs/guides/maelstrom/ids.py"
SCHEDULER = f"'python3 {ROOT}/tests/programs/control_plane.py scheduler'"
#: For each command, arguments with which it has a result, and arguments that it refuses later
#: than click does.
ARGUMENTS = [
    ("bench scheduler", "--trace jobs.csv --nodes 1", "--trace broken.yaml --nodes 1"),
    ("check", "history.edn", "broken.yaml"),
    ("compare", f"holds.yaml --scheduler {SCHEDULER}", "broken.yaml --scheduler x"),
    (
        "corpus",
        "--corpus tests.cli.fragile --runs 1 --no-shrink --detail fast -j1",
        "--corpus missing",
    ),
    ("explain", "dump.yaml web", "broken.yaml web"),
    ("hunt", "fails.yaml --runs 1 -j1", "broken.yaml"),
    ("kubeconfig", "alice --data cluster", "alice --data missing"),
    ("list", "--scenarios holds.yaml", "--scenarios broken.yaml"),
    ("maelstrom", f"-w unique-ids --bin {IDS} --time-limit 1 -j1", "-w echo --bin ./missing"),
    ("mutants", "--corpus tests.cli.planted --only toy-second --tries 1 -j1", "--corpus missing"),
    ("perturb", "holds.yaml --controller deployment-controller --runs 1 -j1", "broken.yaml"),
    ("play start", "--masters 1 --nodes 1 --detail fast --exec true", "broken.yaml"),
    ("raft hunt", "--runs 1 -j1", "--implementation missing:Raft"),
    ("raft replay", "0", "0 --implementation missing:Raft"),
    ("replay", "fails.yaml", "broken.yaml"),
    ("run", "fails.yaml", "broken.yaml"),
    ("run", "web.yaml --event rollout", "typo.yaml --event rollout"),
    ("shrink", "fails.yaml --runs 1", "broken.yaml"),
    ("store", "store.py --no-faults", "broken.yaml"),
    ("verify", "holds.yaml", "broken.yaml"),
    ("whatif", "dump.yaml --fit web.yaml", "broken.yaml --lose n1"),
    ("why", "holds.yaml web", "broken.yaml web"),
]
#: They simulate a cluster, only to write the same kinds of files as ``run`` and ``hunt``.
LIKE_OTHERS = {"compare", "corpus", "perturb", "replay", "verify", "why"}
#: The words of the command lines that end with a violation, whose status stays 1.
VIOLATED = {"fails.yaml", "history.edn", "compare"}  # its scheduler writes no Events


@pytest.fixture(autouse=True)
def _inputs(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name, text in FILES.items():
        Path(name).write_text(text)


def with_earlier_files(name: str, arguments: str) -> list[str]:
    """Return a command line with all output options, whose files and folders exist."""
    words = [*name.split(), *shlex.split(arguments)]
    outputs = output_words(words, "out")
    for option, path in zip(outputs[::2], map(Path, outputs[1::2]), strict=True):
        file = path / "earlier" if output_options(name)[option] else path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("" if option == "--resume" else "earlier")
    return words + outputs


def contents() -> dict[Path, bytes]:
    """Return the results in the folder, except for journals, which only grow."""
    files = (path for path in Path("out").rglob("*") if path.is_file() and path.name != "resume")
    return {file: file.read_bytes() for file in files}


def test_each_command_with_an_output_option_is_tried() -> None:
    assert {name for name, _, _ in ARGUMENTS} == set(filter(output_options, COMMANDS))


@pytest.mark.parametrize(("name", "arguments"), [(name, bad) for name, _, bad in ARGUMENTS])
def test_a_command_that_fails_leaves_its_files_alone(name: str, arguments: str) -> None:
    words = with_earlier_files(name, arguments)
    before = contents()

    done = CliRunner().invoke(main, words, catch_exceptions=False)

    assert done.exit_code in {1, 2}
    assert "Error" in done.stderr
    assert contents() == before


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here", "verified_here")
@pytest.mark.parametrize(
    ("name", "arguments"),
    [
        pytest.param(name, good, marks=[pytest.mark.nightly] if name in LIKE_OTHERS else [])
        for name, good, _ in ARGUMENTS
    ],
)
@small_cluster()
def test_a_full_disk_costs_no_earlier_file(name: str, arguments: str) -> None:
    """No file can be created. One that is opened for writing would not survive a kill, either."""
    if name == "kubeconfig":
        now = datetime.now(UTC)  # noqa: TID251 - its certificates must be valid
        DataDirectory(Path("cluster")).prepare(masters=1, nodes=0, knobs={}, now=now)
    words = with_earlier_files(name, arguments)
    assert_that_a_full_disk_is_reported(words)


def assert_that_a_full_disk_is_reported(words: list[str]) -> None:
    before, folder = contents(), Path("out").resolve()

    def create_nothing(event: str, details: tuple) -> None:
        if event == "open" and isinstance(details[0], str | Path) and details[2] & os.O_CREAT:
            path = Path(details[0]).absolute()
            if path.is_relative_to(folder) and not path.exists():
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(path))

    def invoke() -> tuple[int, str]:
        sys.addaudithook(create_nothing)
        done = CliRunner().invoke(main, words, catch_exceptions=False)
        return done.exit_code, done.stderr

    status, errors = in_copy(invoke)
    assert "No space left on device" in errors
    assert status == (1 if VIOLATED & {*words} else 2), errors
    assert contents() == before


def test_a_full_disk_costs_no_certificate() -> None:
    CliRunner().invoke(main, ["certs", "out", "m1"], catch_exceptions=False)

    assert_that_a_full_disk_is_reported(["certs", "out", "m1"])


def test_a_full_disk_costs_no_saved_session(monkeypatch) -> None:
    monkeypatch.setattr("kactors.cli.exploration.play_commands.ask", lambda *_, **__: "the session")
    Path("out").mkdir()
    Path("out/session.py").write_text("earlier")

    assert_that_a_full_disk_is_reported(["play", "save", "out/session.py"])


@pytest.mark.slow
@small_cluster()
def test_an_interrupted_check_keeps_the_files_that_later_commands_read(monkeypatch) -> None:
    words = ["run", "web.yaml", "--event", "rollout", "--json", "out/baseline.json"]
    words += ["--patches", "out/patches", "--write-events", "out/events.yaml"]
    Path("out").mkdir()
    CliRunner().invoke(main, words, catch_exceptions=False)
    before, check_release = contents(), release_command.check_release
    monkeypatch.setattr(
        "kactors.cli.chaos.run_release.check_release",
        lambda path, options, _look, *rest: check_release(path, options, lambda _: True, *rest),
    )

    done = CliRunner().invoke(main, [*words, "--baseline", "out/baseline.json"])

    assert done.exit_code == 3
    assert "the check was interrupted, so the earlier result is kept" in done.stderr
    assert contents() == before
    assert Path("out/patches/kustomization.yaml") in before


@pytest.mark.slow
@small_cluster()
def test_a_baseline_is_renewed_neither_by_an_untested_release_nor_by_a_failure() -> None:
    words = ["--event", "drain", "--no-fixes", "--json", "baseline.json"]
    Path("baseline.json").write_text(earlier := '{"findings": [], "workloads": []}')
    variable = "{name: A, valueFrom: {configMapKeyRef: {name: kube-root-ca.crt, key: missing}}}"
    Path("down.yaml").write_text(WEB.replace('"web:1"', f'"web:1", env: [{variable}]'))

    untested = CliRunner().invoke(main, ["run", "down.yaml", *words, "--baseline=baseline.json"])
    assert (untested.exit_code, Path("baseline.json").read_text()) == (3, earlier)

    failed = CliRunner().invoke(main, ["run", "web.yaml", *words, "--baseline=baseline.json"])
    assert (failed.exit_code, Path("baseline.json").read_text()) == (1, earlier)


def test_a_saved_failure_stays_until_its_successor_is_written(monkeypatch) -> None:
    files = FailureFiles(Path("out"))
    first = files.write(Run(scenario="shop", seed=7, signature="goal", source="SEED = 7"))
    monkeypatch.setattr("kactors.search.failure_files.replace_file", lambda *_: Path().read_text())

    assert files.keep(Run(scenario="shop", seed=3, signature="goal", source="SEED = 3")) == first
    assert list(contents()) == [Path("out/.gitignore"), first]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root may give a file away")
def test_a_replaced_file_keeps_its_owner(tmp_path) -> None:
    (path := tmp_path / "result.json").touch()
    os.chown(path, 1000, 1001)

    replace_file(path, "new")

    assert (path.stat().st_uid, path.stat().st_gid) == (1000, 1001)


def test_writers_with_the_same_process_id_do_not_share_a_temporary_file(tmp_path) -> None:
    replace_files([NewFile(tmp_path / "a", lambda _: replace_file(tmp_path / "b", "other"))])

    assert [(tmp_path / name).read_text() for name in "ab"] == ["", "other"]
