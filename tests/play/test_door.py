"""kubectl, helm, an operator and a browser in virtual time."""

import re
import shlex
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.play.directory import PlayDirectory
from kactors.play.directory import command as ask
from kactors.play.status_text import line_of
from tests.play.browser import CHROMIUM, Browser, wait
from tests.play.conftest import COMMAND, Door, playing, variables

GUIDE = Path(__file__).parents[2] / "docs" / "guides" / "play.md"
CHART = Path(__file__).parents[1] / "kubectl" / "chart"
pytestmark = pytest.mark.live


def transcript() -> list[tuple[str, str]]:
    """Return the commands of the guide's first session, each with what it prints."""
    blocks = re.findall(r"```console\n(.*?)```", GUIDE.read_text(encoding="utf-8"), re.DOTALL)
    parts = re.split(r"^\$ (.*)\n", "".join(blocks), flags=re.MULTILINE)
    return list(zip(parts[1::2], parts[2::2], strict=True))


def fits(printed: str, expected: str) -> bool:
    """Return whether a text is as the guide has it; ``...`` and clocks stand for anything."""
    any_time = re.sub(r"\b\d:\d\d:(\d\d)?", "...", " ".join(expected.split()))
    parts = [re.escape(part) for part in any_time.split("...")]
    return re.fullmatch(".*".join(parts), " ".join(printed.split())) is not None


@pytest.mark.slow
def test_the_guide_is_a_session_that_happens(
    tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It has a cluster of its own, because it saves and repeats all that has happened there."""
    commands = [pair for pair in transcript() if not pair[0].startswith("export ")]

    assert len(commands) > 8
    with playing(tmp_path_factory.mktemp("guide")) as door:
        monkeypatch.chdir(door.folder)
        for command, expected in commands:
            program, *words = shlex.split(command)
            if program == "kactors":  # the start of an interpreter would add to the cluster's time
                result = CliRunner().invoke(main, words, catch_exceptions=False)
                assert result.exit_code == 0, result.output
                printed = result.stderr + result.stdout
            else:
                printed = door.run(command)
            assert fits(printed, expected), f"{command} printed:\n{printed}"


def test_an_outcome_that_differs_from_the_guide_is_noticed() -> None:
    assert fits("web   8/8  8   12s\n", "web 8/8 8 ...")
    assert fits("0:02:41 leader m1", "0:01:... leader m1")
    assert not fits("web 7/8 8 12s", "web 8/8 8 ...")


@pytest.mark.slow
def test_a_stopped_cluster_answers_and_is_followed_step_by_step(door: Door) -> None:
    """Containers have logs and run commands; helm installs."""
    door.run("kactors play forward 30s")  # what other tests have begun would be among the steps
    before = door.run("kactors play stop")
    door.run("kubectl create deployment slow --image slow:1")

    steps = [door.run("kactors play step") for _ in range(2)]

    assert "stopped" in before
    assert "replicasets default/slow-" in "".join(steps)
    pod = door.run("kubectl get pods -l app=web -o name | head -1").strip()
    assert "seen" in door.run(f"kubectl exec {pod} -- echo seen")
    door.run("kactors play speed 5")
    assert "started" in door.run(f"kubectl logs {pod}")
    shown = ask(PlayDirectory(door.folder / "kactors-play"), "logs", name=pod.removeprefix("pod/"))
    assert shown == door.run(f"kubectl logs {pod}")
    assert "deployed" in door.run(f"helm install shop {CHART} --wait --timeout 180s")


@pytest.mark.skipif(not shutil.which("node"), reason="there is no Node.js")
@pytest.mark.nightly
def test_an_operator_survives_back_and_forward(door: Door) -> None:
    """It lists anew when its resource version is one of a future that no longer comes."""
    log = door.folder / "operator.log"
    labels = "kubectl get deployment web -o jsonpath='{.metadata.labels.ready}'"
    with log.open("w") as output:
        program = Path(__file__).with_name("operator.mjs")
        operator = subprocess.Popen(
            ["node", program], env={**door.environment}, stdout=output, stderr=output
        )
    try:
        door.run("kactors play speed 2; kubectl scale deployment web --replicas 4")
        wait(lambda: door.run(labels) == "4", 200, "the operator's first label")
        door.run("kactors play forward 1m")
        door.run("kactors play back 50s; kubectl scale deployment web --replicas 6")
        wait(lambda: door.run(labels) == "6", 200, "its label in the other future")
        assert operator.poll() is None
        assert log.read_text().count("listed") >= 2, log.read_text()
    finally:
        operator.kill()
        operator.wait()


@pytest.mark.skipif(CHROMIUM is None, reason="there is no Chromium")
def test_a_partition_is_drawn_on_the_page_and_another_leads(door: Door, tmp_path: Path) -> None:
    door.run("kactors play speed 2")
    with Browser(tmp_path) as browser:
        browser.open(door.page)
        leads = "document.querySelector('#map').cluster?.leaders[0]"
        leader = browser.until(leads)
        browser.until("document.querySelector('#map').cluster.masters?.length === 3")
        place = browser.run(
            "(() => { const canvas = document.querySelector('#map'), map = canvas.cluster;"
            "const at = canvas.getBoundingClientRect();"
            "const middle = ({ box: [x, y, w, h] }) => [at.x + x + w / 2, at.y + y + h / 2];"
            "const lead = map.masters.find((each) => each.name === map.leaders[0]);"
            "const other = map.masters.find((each) => each !== lead);"
            "return [middle(lead), middle(other)]; })()"
        )

        browser.click(*place[0], to=tuple(place[1]))
        text = browser.until("document.querySelector('#menu button')?.textContent")
        browser.run("document.querySelector('#menu button').click()")

        assert text == f"Partition: {leader} alone"
        browser.until(f"{leads} && {leads} !== {leader!r}")
        assert "Partition" in door.run("kactors play status")
        assert browser.problems == []


@pytest.mark.slow
def test_a_command_is_run_against_a_fresh_cluster(tmp_path: Path) -> None:
    """Its time passes while the command waits; the exit status is the command's."""
    command = "kubectl wait --for=delete pod/none; kubectl rollout status deploy/web && exit 3"
    done = subprocess.run(
        [*COMMAND, "--nodes", "1", "--masters", "1", "--exec", command, "--report", "out.html"],
        cwd=tmp_path,
        env=variables(tmp_path),
        capture_output=True,
        text=True,
        timeout=200,
        check=False,
    )

    assert done.returncode == 3, done.stderr
    assert "successfully rolled out" in done.stdout
    assert "<!doctype html>" in (tmp_path / "out.html").read_text()


@pytest.mark.slow
def test_a_stop_ends_a_jump_ahead(door: Door) -> None:
    place = PlayDirectory(door.folder / "kactors-play")
    ask(place, "stop")
    pool = ThreadPoolExecutor()
    jump = pool.submit(ask, place, "forward", seconds=1e6)
    pool.shutdown(wait=False)
    wait(lambda: not ask(place, "status")["stopped"], 200, "the jump")

    ask(place, "stop")

    assert jump.result(60)["stopped"]


@pytest.mark.slow
def test_a_duration_that_a_fault_cannot_have_is_reported(door: Door) -> None:
    reply = ask(PlayDirectory(door.folder / "kactors-play"), "fault", text='Crash("n5")', seconds=3)

    assert "--for is ignored, because Crash has no duration" in line_of(reply)


@pytest.mark.slow
@pytest.mark.parametrize(("source", "count"), [(["zone-loss"], 2), (["--incident=1"], 2), ([], 0)])
def test_a_size_is_reported_as_ignored_beside_a_given_cluster(monkeypatch, source, count) -> None:
    monkeypatch.setattr("kactors.play.session.Session.run", lambda _session: 0)

    result = CliRunner().invoke(main, ["play", *source, "--nodes=2", "--masters=1"])

    assert (result.exit_code, result.stderr.count("has no effect")) == (0, count)
