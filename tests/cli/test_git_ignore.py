"""``git add -A`` stages no file of kactors that may have a Secret, and all of the user's."""

import shutil
import subprocess
from datetime import UTC, datetime
from pathlib import Path

import pytest
import trio  # noqa: TID251 - a real disk
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.cluster.live.data_directory import DataDirectory
from kactors.console.git_ignore import make_ignored_folder
from kactors.console.safe_output import PRIVATE, append_line, replace_file
from kactors.search.failure_files import FailureFiles
from kactors.search.pytest_runs import save_files
from kactors.storage.live_disk import LiveDisk

pytestmark = pytest.mark.skipif(not shutil.which("git"), reason="needs git")

SECRET = "{apiVersion: v1, kind: Secret, metadata: {name: db}, stringData: {password: Zx81-plum}}"
SCENARIO = """
apiVersion: kactors.dev/v1
kind: Scenario
topology: {masters: 1, nodes: 1, dnsReplicas: 0, detail: fast}
workload: [secret.yaml, {deployment: web, replicas: 1}]
goals: [{always: {not: {ready: web}}}]
chaos: 2s
"""


def git(*words: str) -> str:
    command = ["git", "-c", "user.name=test", "-c", "user.email=test@example.org", *words]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def staged() -> set[str]:
    git("add", "-A")
    return set(filter(None, git("ls-files", "-z").split("\0")))


def write(name: str, text: str = "") -> None:
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)


@pytest.fixture(autouse=True)
def _in_repository(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    git("init", "-q")


@pytest.mark.slow
def test_a_failing_run_stages_no_secret():
    write(".gitignore", "secret.yaml\n")
    write("secret.yaml", SECRET)
    write("scenario.yaml", SCENARIO)

    assert CliRunner().invoke(main, ["run", "scenario.yaml"]).exit_code == 1

    (replay,) = Path("replays").glob("*.yaml")
    assert "Zx81-plum" in replay.read_text()
    assert staged() == {".gitignore", "scenario.yaml"}


def test_a_new_folder_ignores_itself_and_not_its_parents():
    make_ignored_folder(Path("tests/failures"))
    write("tests/failures/one.yaml")
    write("tests/test_mine.py")

    assert staged() == {"tests/test_mine.py"}


@pytest.mark.parametrize("folder", [".", "tests", "replays"])
def test_in_a_folder_of_the_user_only_the_replay_file_is_ignored(folder):
    write(mine := str(Path(folder, "mine.yaml")))

    replay = FailureFiles(Path(folder)).write_source("shop", 1, "goal", "SEED = 1")

    assert staged() == {mine}
    assert not Path(folder, ".gitignore").exists()
    git("add", "-f", str(replay))
    assert staged() == {mine, str(replay)}


def test_default_folders_with_only_earlier_failures_are_ignored_as_a_whole():
    write("replays/shop_0_goal.yaml")
    write("replays/shop_0_goal.html")
    write(".kactors/test_shop.json")

    FailureFiles(Path("replays")).write_source("shop", 1, "goal", "SEED = 1")
    save_files(Path(".kactors"), "test_cart", "{}", "")

    assert staged() == set()


def test_the_rules_of_a_folder_are_never_replaced():
    write(".kactors/.gitignore", "*.html\n")

    save_files(Path(".kactors"), "test_cart", "{}", "<p>")

    assert staged() == {".kactors/.gitignore", ".kactors/test_cart.json"}


def test_a_folder_that_is_created_for_its_subfolder_ignores_itself():
    files = FailureFiles(Path("out"))
    files.subfolder("runs").write_text("a.json", "{}")
    files.write_text("b.json", "{}")

    assert staged() == set()


@pytest.mark.parametrize("name", ["a*", "[a]b", "a?", "a b ", "a\\b", "#a", "!a", "x\ny", "ä"])
def test_a_private_file_is_ignored_once_and_by_its_exact_name(name):
    write("ab")
    write(f"deeper/{name}")
    write(".git/info/exclude", "unfinished")

    for _ in range(2):
        replace_file(Path(name), "secret", PRIVATE)

    assert staged() == {"ab", f"deeper/{name}"}
    rules = Path(".git/info/exclude").read_text().splitlines()
    assert (rules[0], len(rules)) == ("unfinished", 3)


def test_a_journal_is_ignored_from_its_first_failure():
    append_line(Path("passes"), "{}", private=False)
    append_line(Path("fails"), "{}", private=True)

    assert staged() == {"passes"}


def test_a_private_file_is_ignored_in_a_linked_worktree(monkeypatch):
    git("commit", "-q", "--allow-empty", "-m", "start")
    git("worktree", "add", "-q", "other")
    monkeypatch.chdir("other")

    replace_file(Path("kubeconfig"), "token", PRIVATE)

    assert staged() == set()


@pytest.mark.live
@pytest.mark.parametrize("root", ["new", "existing"])
def test_the_data_of_a_disk_are_ignored_and_its_rules_are_not_listed(root):
    write("existing/mine.txt")

    async def store() -> tuple[str, ...]:
        with LiveDisk(root) as disk:
            await disk.make_directory("wal")
            async with await disk.open("wal/1", create=True):
                return await disk.list()

    assert set(trio.run(store)) - {"mine.txt"} == {"wal"}
    assert staged() == {"existing/mine.txt"}


@pytest.mark.live
@pytest.mark.parametrize("root", ["new", "existing"])
def test_the_directory_of_a_live_cluster_is_ignored(root):
    write("existing/mine.txt")
    data = DataDirectory(Path(root))

    data.prepare(masters=1, nodes=0, knobs={}, now=datetime(2026, 1, 1, tzinfo=UTC))
    write(f"{root}/logs/m1.log")

    assert staged() == {"existing/mine.txt"}
