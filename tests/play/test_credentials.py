"""No credential of a played cluster follows from its seed, and the key does not change the run."""

import json
import shlex
import subprocess
from base64 import b64decode, b64encode, encodebytes
from pathlib import Path

import pytest

from kactors.apiserver.authentication.tokens import TokenAuthority
from kactors.apiserver.authentication.user import admin_user
from kactors.play.directory import PlayDirectory, command
from kactors.play.seeded_tokens import with_seeded_tokens
from kactors.scenario.loader import load
from tests.play.conftest import COMMAND, Door, variables
from tests.play.players import Player

SEEDED = TokenAuthority.from_seed(0)
SEEDED_TOKEN = SEEDED.for_user(admin_user())
WHO = "kubectl auth whoami -o jsonpath={.status.userInfo.username}"


def token_in(kubeconfig: Path) -> str:
    return json.loads(kubeconfig.read_text())["users"][0]["user"]["token"]


@pytest.mark.slow
@pytest.mark.live
def test_two_sessions_with_one_seed_have_different_tokens(door: Door, tmp_path: Path) -> None:
    words = [*COMMAND, "--masters", "1", "--nodes", "0", "--exec", "true"]
    subprocess.run(words, cwd=tmp_path, env=variables(tmp_path), timeout=200, check=True)

    tokens = {token_in(folder / "kactors-play/kubeconfig") for folder in (door.folder, tmp_path)}

    assert len(tokens - {SEEDED_TOKEN}) == 2


@pytest.mark.slow
@pytest.mark.live
def test_the_port_refuses_the_administrator_of_the_seed(door: Door) -> None:
    assert door.run(WHO) == admin_user().name
    assert "Unauthorized" in door.run(f"kubectl get pods --token {SEEDED_TOKEN}", check=False)


@pytest.mark.slow
@pytest.mark.live
def test_tokens_from_the_port_open_it_also_after_going_back(door: Door) -> None:
    place = PlayDirectory(door.folder / "kactors-play")
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "type": "kubernetes.io/service-account-token",
        "metadata": {"name": "ann", "annotations": {"kubernetes.io/service-account.name": "ann"}},
    }
    door.run("kubectl create serviceaccount ann")
    door.run(f"echo {shlex.quote(json.dumps(secret))} | kubectl create -f -")
    requested = door.run("kubectl create token ann").strip()
    command(place, "forward", seconds=10.0)
    stored = b64decode(door.run("kubectl get secret ann -o jsonpath={.data.token}")).decode()

    command(place, "back", seconds=1.0)
    command(place, "go")

    for token in (requested, stored):
        assert door.run(f"{WHO} --token {token}") == "system:serviceaccount:default:ann"
    assert "Forbidden" in door.run(f"kubectl get secrets --token {requested}", check=False)


@pytest.mark.slow
@pytest.mark.live
def test_a_saved_session_has_the_tokens_of_the_seed(door: Door, tmp_path: Path) -> None:
    place = PlayDirectory(door.folder / "kactors-play")
    token = token_in(place.kubeconfig)
    door.run(f"kubectl create secret generic access --from-file {place.kubeconfig}")
    door.run(f"kubectl create configmap access --from-literal token={token}")
    path = tmp_path / "saved.py"

    path.write_text(command(place, "save"))

    steps = [step for step in load(path).scenario.script if "access" in step.summary]
    secret, config_map = (step.manifests[0]["data"] for step in steps)
    assert SEEDED_TOKEN in b64decode(secret["kubeconfig"]).decode()
    assert config_map == {"token": SEEDED_TOKEN}


def test_the_directory_is_private_and_ignored_by_git(tmp_path: Path) -> None:
    directory = PlayDirectory(tmp_path / "new")

    directory.make()

    assert directory.root.stat().st_mode & 0o777 == 0o700
    assert "*" in (directory.root / ".gitignore").read_text().splitlines()


@pytest.mark.parametrize("layers", [0, 1, 2])
def test_only_the_secret_tokens_are_replaced(layers: int) -> None:
    secret = TokenAuthority.generate()
    foreign = TokenAuthority.generate().for_user(admin_user())
    forged = secret.for_user(admin_user())[:-86] + "A" * 86

    def body(token: str) -> bytes:
        data = f"{token} {foreign} {forged} {'x' * 201}".encode()
        for _ in range(layers):
            data = b'{"data": "%b"}' % b64encode(data)
        return data

    replaced = with_seeded_tokens(body(secret.for_user(admin_user())), secret, SEEDED)

    assert replaced == body(SEEDED_TOKEN)


@pytest.mark.parametrize("encode", [b64encode, encodebytes], ids=["one line", "wrapped"])
@pytest.mark.parametrize("quote", [str, json.dumps], ids=["protobuf", "json"])
def test_a_token_in_base64_is_replaced_among_other_lines(encode, quote) -> None:
    secret = TokenAuthority.generate()

    def body(token: str) -> bytes:
        return quote(f"first\n{encode(token.encode()).decode()}\nlast").encode()

    replaced = with_seeded_tokens(body(secret.for_user(admin_user())), secret, SEEDED)

    assert replaced == body(SEEDED_TOKEN)


@pytest.mark.slow
def test_the_key_changes_the_digest_but_not_the_course() -> None:
    def play(authority: TokenAuthority) -> tuple[str, object]:
        player = Player(authority)
        with player.played as played:
            played.come_up()
            assert player.scale(1, 3) == 200
            player.input("fault", text='Crash("@leader")')
            player.run(20)
            _, pods = player.request(2, "GET", "/api/v1/pods")
            deliveries = [(*message[:3], len(message[3])) for message in played.messages.latest]
            return played.digest, (played.messages.events, deliveries, pods)

    seeded_digest, seeded_course = play(SEEDED)
    digest, course = play(TokenAuthority.generate())

    assert digest != seeded_digest
    assert course == seeded_course
