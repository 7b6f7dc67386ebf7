"""The commands run the containers of ``--images`` as real programs, and replay files keep them."""

import gzip
import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.cluster.live.cri.images import names_in
from kactors.cluster.live.cri.user_archives import add_archives
from kactors.images import Image, write_archive
from tests.node.busybox import busybox_root, use_own_image_cache

SCENARIO = '''"""A page is served."""
from urllib.request import urlopen
from kactors.scenario import *

def visitor(history):
    history.wait_until_settled()
    page = urlopen("http://web/index.html", timeout=2).read()
    assert page == b"open", page

WEB = deployment("web", 1)
WEB["spec"]["template"]["spec"]["containers"] = [{"name": "web", "image": "web:1"}]
SCENARIO = Scenario(
    name="page",
    topology=Topology.of(masters=1, nodes=1, dns_replicas=0, detail="fast"),
    workload=(WEB, service("web", ports=[{"port": 80}])),
    clients=[Clients(visitor)],
    faults=FaultPlan((Pause("m1", start=At(0.5), end=For(0.5)),)),
    chaos_s=2,
)
'''
SERVE = "nc web 80; httpd -f -h /www"


@pytest.fixture(scope="module")
def folder(tmp_path_factory) -> Path:
    """Return a folder with a scenario, and archives of a server with two different pages."""
    folder = tmp_path_factory.mktemp("images")
    root = busybox_root(folder / "root")
    (root / "www").mkdir()
    for page in ("open", "closed"):
        (root / "www/index.html").write_text(page)
        image = Image(names=["web:1"], root=root, command=["sh", "-c", SERVE])
        write_archive(folder / f"{page}.tar", [image])
    (folder / "page.py").write_text(SCENARIO)
    return folder


@pytest.fixture
def kactors(folder, monkeypatch):
    monkeypatch.chdir(folder)
    use_own_image_cache(folder / "cache", monkeypatch)
    return lambda line: CliRunner().invoke(main, line.split(), catch_exceptions=False)


@pytest.mark.slow
def test_a_replay_file_remembers_the_images_and_warns_of_others(kactors, folder):
    failed = json.loads(kactors("run page.py --images closed.tar --replays run --json -").stdout)
    assert failed["real_images"] == ["web:1"]
    assert failed["violations"][0]["text"].endswith("page.py:8: b'closed'")
    assert failed["replay_command"].endswith("--images=closed.tar")
    (replay,) = Path("run").glob("*.py")

    again = kactors(f"replay {replay} --json -")
    assert (json.loads(again.stdout)["digest"], again.stderr) == (failed["digest"], "")

    mended = kactors(f"replay {replay} --images open.tar --why web")
    assert mended.exit_code == 0
    assert "the images in open.tar are not those" in mended.stderr
    assert "it called Service web: refused; the Service has no ready endpoints" in mended.stdout


@pytest.mark.slow
def test_the_workers_of_a_hunt_get_the_images(kactors):
    line = "hunt page.py --images closed.tar --seeds 0:2 -j 1 --replays hunt --json -"
    done = subprocess.run(
        [sys.executable, "-m", "kactors", *line.split()], capture_output=True, check=False
    )
    (failure,) = json.loads(done.stdout)["failures"]
    assert "b'closed'" in failure["text"]


@pytest.mark.slow
def test_shrinking_keeps_the_images(kactors):
    kactors("shrink page.py --images closed.tar --runs 2 --out small.py")
    end = Path("small.py").read_text().partition("as it was run")[2]
    assert "images=('closed.tar',)" in end
    assert "Pause" not in end


@pytest.mark.parametrize("command", ["run", "hunt", "shrink", "verify", "perturb", "replay", "why"])
def test_a_missing_archive_is_a_usage_error(kactors, command):
    done = kactors(f"{command} page.py --images missing.tar")
    assert done.exit_code == 2
    assert "cannot read images from missing.tar" in done.stderr


def test_live_nodes_get_an_archive_of_each_kind_of_source(kactors, folder, tmp_path):
    with Path("open.tar").open("rb") as plain, gzip.open(tmp_path / "a.tgz", "wb", 1) as packed:
        shutil.copyfileobj(plain, packed)
    add_archives(tmp_path / "images", ["open.tar", str(tmp_path / "a.tgz"), "other:2=root"])
    names = sorted(name for path in (tmp_path / "images").iterdir() for name in names_in(path))
    assert names == [f"docker.io/library/{name}" for name in ("other:2", "web:1", "web:1")]
