"""No command shows a password from the user's code, its programs or their traffic.

`tests.cli.test_secrets` has the passwords in manifests. Each command needs a row in one of the two.
"""

import json
import shlex
import xml.etree.ElementTree as ET
from pathlib import Path

import attrs
import pytest

from kactors.console.safe_output import PRIVATE
from tests.cli.commands import COMMANDS, output_words
from tests.cli.contract.columns import COLUMNS
from tests.cli.contract.project import Ended, execute, write_project
from tests.cli.passwords import found_in, planted
from tests.cli.test_secrets import COMMAND_LINES
from tests.testing.raft.hosted.variants import write_variant

pytestmark = pytest.mark.slow

EXEMPT = {
    "Their job is to print what the user has stored, or credentials.": (
        "get",
        "etcdctl",
        "kubeconfig",
        "certs",
    ),
    "They need a live cluster; tests/cluster/live/kubectl has the refusal of a Secret.": (
        "apply",
        "delete",
    ),
    "They serve a cluster, and read no manifests or programs.": ("up", "join", "etcd"),
    "They test kactors itself, with the runner and the files of `hunt`.": ("corpus", "mutants"),
    "They control the user's own session, and `play save` writes a private file.": ("play",),
}
#: What the user's code says when it fails. Only the variable's password has no syntax around it.
LEAK = (
    f"no login at amqp://shop:{planted('url')}@mq with --password {planted('option')} or "
    f"Authorization: Bearer {planted('header')} or "
)
ON_IMPORT = f"LEAK = {LEAK!r} + os.environ['SHOP_API_TOKEN']"
MEMBER = f'"python member.py --password={planted("member")}"'
#: Further places in the code of the contract's columns.
PLANTINGS = {
    '"wrong"': "LEAK",
    '"never written"': "LEAK",
    '"python member.py"}': f'{MEMBER}}}, environment={{"SETTING": "{planted("store")}"}}',
    "    request = json.loads(line)\n": (
        "    request = json.loads(line)\n    print(LEAK, sys.argv[-1], file=sys.stderr)\n"
    ),
}
TALKATIVE = "import os, sys; print(os.environ['SETTING'], sys.argv[1].split('=')[1], flush=True)\n"
BY_NAME = {column.name: column for column in COLUMNS}
ROWS = {
    name: BY_NAME[name]
    for name in ("run", "hunt", "subject", "raft", "store", "check", "bench", "trace", "replay")
} | {
    "maelstrom": attrs.evolve(
        BY_NAME["maelstrom"], short=f"{BY_NAME['maelstrom'].short} -- --password {planted('node')}"
    ),
    "raft replay": attrs.evolve(
        BY_NAME["raft"], line="kactors raft replay 0 --members 3 --implementation {}", short=""
    ),
}
#: Together, the failures of these write each kind of output.
CHEAPEST = ("subject", "maelstrom")

SERVER = """
import os, socket, sys
print(os.environ["SETTING"], sys.argv[-1], flush=True)
listener = socket.create_server(("", 80))
while True:
    peer = listener.accept()[0]
    print(peer.recv(999), flush=True)
    peer.send(b"OK")
"""
PYTEST_FILE = f"""
import os, socket, urllib.parse, warnings
import pytest
from kactors.testing import sweep

BUG = os.environ["BUG"] == "True"
PACKETS = [
    b"*2\\r\\n$4\\r\\nAUTH\\r\\n$13\\r\\n{planted("redis")}\\r\\n",
    b"p\\0\\0\\0\\x14{planted("postgres")}\\0",
    b"GET /login?user=someone&api_key={planted("query")} HTTP/1.1\\r\\n\\r\\n",
    b"a long text that is cut off within {planted("variable")}",
]

def start(world):
    command = "python server.py --password {planted("option")}"
    variables = {{"SETTING": "{planted("variable")}"}}
    world.add_host("server").run_program(command, environment=variables)

def workload():
    for packet in PACKETS:
        with socket.create_connection(("server", 80), 5) as peer:
            peer.send(packet)
            peer.recv(9)

def check(_):
    assert not BUG, urllib.parse.quote(os.environ["SHOP_API_TOKEN"])

def test_sweep():
    warnings.warn("amqp://shop:{planted("url")}@mq is slow")
    sweep(start, workload, check)

def test_simulated():
    url = "redis://:{planted("url")}@cache"
    print(url, os.environ.get("SHOP_API_TOKEN"))
    assert not BUG, url
"""


@pytest.fixture(autouse=True)
def _with_a_token_of_ci(monkeypatch, tmp_path):
    monkeypatch.setenv("SHOP_API_TOKEN", planted("machine"))
    (tmp_path / "out").mkdir()


def shown_by(ended: Ended) -> dict[str, str]:
    """Return the terminal, and the files that others may read; these must still be well-formed."""
    texts = {"the terminal": ended.out + ended.err}
    for file in filter(Path.is_file, (ended.folder / "out").rglob("*")):
        if file.stat().st_mode & 0o777 != PRIVATE:
            texts[str(file)] = f"{file.name}\n{file.read_text()}"
            if file.name.endswith("json"):
                json.loads(file.read_text())
            elif file.name == "junit":
                ET.parse(file)
    return texts


def assert_no_leak(ended: Ended) -> None:
    found = {place: found_in(text) for place, text in shown_by(ended).items()}
    assert {place: names for place, names in found.items() if names} == {}, ended.out + ended.err


def with_outputs(line: str) -> str:
    """Return a command line with all its output options."""
    own, dashes, of_program = line.partition(" -- ")
    options = output_words(shlex.split(own)[1:], "out")
    return f"{own} {shlex.join(options)}{dashes}{of_program}"


def test_each_command_has_a_row_or_a_reason() -> None:
    lines = [*COMMAND_LINES, *(row.line.removeprefix("kactors ") for row in ROWS.values())]
    exempt = {name for names in EXEMPT.values() for name in names}
    untried = {name for name in COMMANDS if not any(line.startswith(f"{name} ") for line in lines)}

    assert {name.split()[0] for name in untried} == exempt


@pytest.mark.parametrize(
    ("name", "bug"),
    [
        pytest.param(name, bug, marks=() if bug and name in CHEAPEST else pytest.mark.nightly)
        for name in ROWS
        for bug in (True, False)
    ],
)
def test_a_command_shows_no_password(name: str, bug: bool, tmp_path: Path) -> None:
    code = ROWS[name].code
    for old, new in PLANTINGS.items():
        code = code.replace(old, new)
    column = attrs.evolve(ROWS[name], code=code)
    at_work = "pass" if "LEAK" in code else "assert not BUG, LEAK"
    line = write_project(tmp_path, column, on_import=ON_IMPORT, at_work=at_work, bug=bug)
    member = tmp_path / "member.py"
    member.write_text(TALKATIVE + member.read_text())

    ended = execute(with_outputs(line), tmp_path)

    assert_no_leak(ended)
    ended.expect(*((1, 2) if bug else (0, 3)))
    assert not bug or "amqp://shop:<redacted" in "".join(shown_by(ended).values())
    for file in sorted(tmp_path.glob("out/replays/*.json"))[:1]:
        again = execute(with_outputs(f"kactors replay {file}"), tmp_path)
        again.expect(1)
        assert_no_leak(again)
        assert "differs from the saved one" not in again.out + again.err


@pytest.mark.nightly
def test_a_hosted_raft_shows_no_password_that_a_member_prints(tmp_path: Path) -> None:
    before = "        self.heard.set()\n"
    exits = (
        f"        self.term < 2 or os._exit(print({LEAK!r} + os.environ['SHOP_API_TOKEN']) or 3)\n"
    )
    change = (f"{before}        if start", f"{before}{exits}        if start")
    file = write_variant(tmp_path, change, glue="ELECTION_TIMEOUT = 0.5")

    ended = execute(with_outputs(f"kactors raft hunt --implementation {file} --runs 3"), tmp_path)

    assert_no_leak(ended)
    assert "amqp://shop:<redacted" in ended.out + ended.err


@pytest.mark.parametrize("bug", [True, pytest.param(False, marks=pytest.mark.nightly)])
@pytest.mark.parametrize("options", ["-k sweep", "-k simulated --kactors-simulate"])
def test_pytest_shows_no_password(options: str, bug: bool, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setenv("BUG", str(bug))
    (tmp_path / "server.py").write_text(SERVER)
    (tmp_path / "test_shop.py").write_text(PYTEST_FILE)
    outputs = "-l -rA --junitxml out/junit -o junit_logging=all --kactors-replays out/replays"

    ended = execute(f"pytest {options} {outputs} --kactors-jobs 1", tmp_path)

    assert_no_leak(ended)
    ended.expect(*((1,) if bug else (0, 1, 3)))  # the workload of the sweep survives no fault
    assert "<redacted" in ended.out or not bug
    if bug and "sweep" in options:
        (page,) = tmp_path.glob("out/replays/*.html")
        assert "`AUTH &lt;redacted" in page.read_text()
