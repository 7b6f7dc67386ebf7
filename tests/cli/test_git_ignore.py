"""``git add -A`` stages nothing from a folder that kactors has created, and all from the user's."""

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
from kactors.console.safe_output import PRIVATE, replace_file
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


@pytest.mark.parametrize("folder", [".", "tests", "replays", ".kactors"])
def test_what_is_saved_in_a_folder_of_the_user_is_staged(folder):
    write(earlier := str(Path(folder, "shop_0_goal.py")))

    replay = FailureFiles(Path(folder)).write_source("shop", 1, "goal", "SEED = 1")
    save_files(Path(folder), "test_cart", "{}", "")

    assert staged() == {earlier, str(replay), str(Path(folder, "test_cart.json"))}


def test_a_private_file_leaves_the_repository_as_it_is():
    def repository() -> dict[Path, bytes]:
        return {path: path.read_bytes() for path in Path(".git").rglob("*") if path.is_file()}

    before = repository()

    replace_file(Path("outage.py"), "secret", PRIVATE)

    assert repository() == before
    assert staged() == {"outage.py"}


def test_a_folder_that_is_created_for_its_subfolder_ignores_itself():
    files = FailureFiles(Path("out"))
    files.subfolder("runs").write_text("a.json", "{}")
    files.write_text("b.json", "{}")

    assert staged() == set()


@pytest.mark.live
def test_the_data_of_a_disk_are_ignored_and_its_rules_are_not_listed():
    async def store() -> tuple[str, ...]:
        with LiveDisk("new") as disk:
            await disk.make_directory("wal")
            async with await disk.open("wal/1", create=True):
                return await disk.list()

    assert trio.run(store) == ("wal",)
    assert staged() == set()


@pytest.mark.live
@pytest.mark.parametrize(
    ("root", "files"), [("new", ()), ("existing", ("cluster.json", "kubeconfig"))]
)
def test_the_folders_of_a_live_cluster_are_ignored(root, files):
    Path("existing").mkdir()
    data = DataDirectory(Path(root))

    data.prepare(masters=1, nodes=0, knobs={}, now=datetime(2026, 1, 1, tzinfo=UTC))
    for folder in (data.containers_of("n1"), data.volumes, data.node("n1")):
        write(f"{folder}/secret")
    write(str(data.log_of("m1")))
    LiveDisk(data.disk_of("m1")).close()

    assert staged() == {f"{root}/{name}" for name in files}
