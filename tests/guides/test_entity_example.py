"""The programs in examples/entities do what their page of the tutorial says."""

import base64
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import time  # noqa: TID251 - the programs run in real time
from contextlib import ExitStack, suppress
from pathlib import Path

import httpx
import pytest
import websocket
from click.testing import CliRunner

from benchmarks.processes import free_endpoints
from kactors.cli.main import main
from kactors.programs.native import NativeUnavailable
from kactors.programs.native.container import check_containers
from tests.guides.programs import ROOT, TUTORIAL, with_diffs
from tests.guides.test_walkthroughs import assert_prints_what_is_shown, blocks
from tests.kubectl.programs import unpacked
from tests.test_dependencies import ALWAYS, FOR_METRICS, FOR_TLS

pytestmark = [pytest.mark.slow, pytest.mark.live]

PAGE = TUTORIAL / "entities.md"
START, CALLS, PASSING_RUN, FAILING_RUN, DEPLOYMENT = blocks(PAGE, "console")
SHORTENING = """
import attrs
faults = FaultPlan([Bounce("n2", start=At(2), end=For(2))])
goals = SCENARIO.goals[:1]
SCENARIO = attrs.evolve(SCENARIO, script=(), calls=(), faults=faults, goals=goals, chaos_s=6)
"""


@pytest.fixture(autouse=True)
def _in_copy_of_example(tmp_path, monkeypatch):
    for path in (ROOT / "examples/entities").iterdir():
        if path.is_file():
            shutil.copy(path, tmp_path)
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def stack():
    with ExitStack() as resources:
        yield resources


@pytest.fixture
def _containers():
    try:
        check_containers()
    except NativeUnavailable as reason:
        pytest.skip(str(reason))


def start_python(stack, *arguments, **options):
    process = stack.enter_context(subprocess.Popen([sys.executable, *arguments], **options))
    stack.callback(process.kill)
    return process


def replace_in(name, old, new):
    text = Path(name).read_text()
    assert old in text
    Path(name).write_text(text.replace(old, new))


def run_short_scenario():
    """Run the scenario with nothing but a short loss of a node."""
    Path("scenario.py").write_text(Path("scenario.py").read_text() + SHORTENING)
    return CliRunner().invoke(main, ["run", "scenario.py", "--strict"])


def test_the_counter_has_at_most_eighteen_lines():
    _docstring, *lines = filter(None, Path("counter.py").read_text().splitlines())

    assert len(lines) <= 18


def test_the_counter_counts_its_starts_although_a_process_is_killed(stack):
    for number, endpoint in enumerate(free_endpoints(3, stack), 7001):
        replace_in("counter.py", f'"127.0.0.1:{number}"', f'"{endpoint}"')

    def start(name):
        return start_python(stack, "counter.py", name, stdout=subprocess.PIPE)

    a, b, c = map(start, "abc")
    assert sorted(int(process.stdout.readline()) for process in (a, b, c)) == [1, 2, 3]
    a.kill()
    a.wait()
    assert int(start("a").stdout.readline()) == 4
    b.terminate()
    assert b.wait() == 0


def test_the_image_has_only_the_libraries_of_a_node_and_the_command_of_the_scenario():
    dockerfile = Path("Dockerfile").read_text()
    for_node, for_web = re.findall(r"(?m)^RUN pip install --no-cache-dir (.*)", dockerfile)
    arguments = re.search(r'ENTRYPOINT \["python", (.*)', dockerfile)[1]

    assert set(for_node.replace("-", "_").split()) == ALWAYS | FOR_TLS | FOR_METRICS
    assert for_web == "fastapi uvicorn wsproto"
    assert f"entrypoint=[sys.executable, {arguments}" in Path("scenario.py").read_text()


@pytest.mark.parametrize(
    "stop_signal", [signal.SIGTERM, pytest.param(signal.SIGINT, marks=pytest.mark.nightly)]
)
def test_the_application_answers_as_the_page_shows(stack, stop_signal):
    node, web = free_endpoints(2, stack)
    commands = START.replace("8080", web.split(":")[1]).replace("127.0.0.1:7004", node)
    certs, export, uvicorn = (shlex.split(line)[1:] for line in commands.splitlines())
    assert CliRunner().invoke(main, certs[1:]).exit_code == 0
    environment = os.environ | dict(word.split("=") for word in export[1:])
    server = start_python(stack, "-m", *uvicorn, env=environment, stderr=subprocess.PIPE, text=True)
    http = stack.enter_context(httpx.Client(base_url=f"http://{web}", timeout=120, trust_env=False))

    def wait_for(path, text):
        deadline = time.monotonic() + 120
        while server.poll() is None and time.monotonic() < deadline:
            with suppress(httpx.ConnectError):
                if (response := http.get(path)).is_success and response.text == text:
                    return
            time.sleep(0.1)
        pytest.fail(f"{path} has not answered with {text!r}")

    def follow(path):
        room = websocket.create_connection(f"ws://{web}{path}", timeout=120, http_no_proxy=["*"])
        stack.callback(room.shutdown)
        return room

    wait_for("/ready", "")
    for is_post, path, shown in re.findall(r"curl (-X POST )?'[^/]*(.*)'\n(.*)", CALLS):
        if is_post:
            assert http.post(path).text == shown
        else:
            wait_for(path, shown)
    path, shown = re.search(r"'ws://[^/]*(.*)'\n(.*)", CALLS).groups()
    room = follow(path)
    assert room.recv() == shown
    http.post("/rooms/lobby?text=again")
    assert json.loads(room.recv()) == {"number": 2, "text": "again"}
    assert "error" in json.loads(follow("/rooms/lobby?after=99").recv())
    assert http.post("/accounts/ann/transfers?to=bob&amount=971").status_code == 409
    assert http.post("/accounts/ann/transfers?to=bob&amount=-1").status_code == 422
    assert 'message="bank.transfer",outcome="refused"} 1.0' in http.get("/metrics").text
    server.send_signal(stop_signal)
    assert room.recv_data()[0] == websocket.ABNF.OPCODE_CLOSE
    log = server.communicate()[1]
    assert "Application shutdown complete" in log
    assert "Traceback" not in log


def test_the_secret_of_the_page_has_the_keys_of_the_pods_but_not_that_of_the_authority():
    _, _, *certs = shlex.split(START.splitlines()[0])
    build, create, _apply = (shlex.split(line)[1:] for line in DEPLOYMENT.splitlines())
    assert build[:2] == ["docker", "build"]
    assert CliRunner().invoke(main, certs).exit_code == 0
    variables = {"PATH": f"{unpacked() / 'kubectl'}:{os.environ['PATH']}", "HOME": str(Path.cwd())}

    secret = subprocess.check_output([*create, "--dry-run=client", "-o", "json"], env=variables)

    files = {name: base64.b64decode(text) for name, text in json.loads(secret)["data"].items()}
    keys = {name for name, content in files.items() if b"PRIVATE KEY" in content}
    assert keys == {"bank-0.key", "bank-1.key", "bank-2.key"}
    assert {"ca.crt", "bank-0.crt", "bank-1.crt", "bank-2.crt"} <= set(files)


@pytest.mark.usefixtures("_containers")
def test_the_money_adds_up_after_the_loss_of_a_node():
    result = run_short_scenario()

    assert result.exit_code == 0, result.output
    assert "real containers: bank:1" in result.output


@pytest.mark.nightly
@pytest.mark.usefixtures("_containers")
def test_the_bank_and_its_manifest_hold_without_a_warning():
    assert "--strict" in PASSING_RUN
    assert_prints_what_is_shown(PASSING_RUN)


@pytest.mark.nightly
@pytest.mark.usefixtures("_containers")
def test_the_scenario_objects_to_a_budget_that_gives_up_the_majority():
    Path("bank.yaml").write_text(with_diffs(Path("bank.yaml").read_text(), PAGE.read_text()))

    assert_prints_what_is_shown(FAILING_RUN)


@pytest.mark.usefixtures("_containers")
def test_the_scenario_objects_to_pods_that_start_one_after_another():
    replace_in("bank.yaml", "Parallel", "OrderedReady")
    replace_in("scenario.py", "come_up_s=90", "come_up_s=40")

    result = CliRunner().invoke(main, ["run", "scenario.py"])

    assert result.exit_code == 1
    assert "bank-0 is running and not ready" in result.output


@pytest.mark.nightly
@pytest.mark.usefixtures("_containers")
def test_the_scenario_objects_to_a_bank_that_loses_a_credit():
    post = "self.entity(Account, request.to).post("
    replace_in("bank.py", post, f"if not self.id.endswith('payer-1'): {post}")

    result = run_short_scenario()

    paid, received = re.search(r"(\d+) were paid, but (\d+) were received", result.output).groups()
    assert (result.exit_code, int(paid) - int(received)) == (1, 10)
