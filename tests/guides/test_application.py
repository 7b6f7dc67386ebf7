"""The shop of the guide loses an order when its worker's node fails, until it is fixed."""

import json
import re
import shutil
import subprocess
import sys

import pytest

from kactors.programs.native import NativeUnavailable, check_available
from tests.guides.programs import GUIDES
from tests.kubectl.programs import unpacked
from tests.node.busybox import use_own_image_cache

SHOP = GUIDES / "shop"
#: The worker is busy with an order for the first 0.7 s of each second.
FAULT = """
import attrs
from kactors.scenario import At, Bounce, FaultPlan, For
fault = Bounce("@pod:default/app=worker", start=At(2.4), end=For(2))
SCENARIO = attrs.evolve(SCENARIO, faults=FaultPlan((fault,)), chaos_s=6)
"""


def test_the_guide_shows_the_scenario_as_it_is():
    block = re.search(r"```python\n(.*?)```", (GUIDES / "images.md").read_text(), re.DOTALL)[1]
    assert (SHOP / "shop.py").read_text().endswith(block)


@pytest.mark.nightly
def test_an_order_is_lost_until_the_worker_is_fixed(tmp_path, monkeypatch):
    try:
        check_available()
    except NativeUnavailable as reason:
        pytest.skip(str(reason))
    helm = unpacked() / "helm" / "helm"
    monkeypatch.chdir(tmp_path)
    use_own_image_cache(tmp_path / "cache", monkeypatch)

    def output_of(*command):
        return subprocess.run(command, capture_output=True, text=True, check=False)

    built = output_of(sys.executable, SHOP / "without_docker.py")
    if "is not installed" in built.stderr:
        pytest.skip(built.stderr.strip())
    assert built.returncode == 0, built.stderr
    (tmp_path / "shop.yaml").write_text(output_of(helm, "template", "shop", SHOP / "chart").stdout)
    (tmp_path / "shop.py").write_text((SHOP / "shop.py").read_text() + FAULT)

    def run(archive):
        line = f"-m kactors run shop.py --images {archive} --json -"
        done = output_of(sys.executable, *line.split())
        assert done.stdout, done.stderr
        return json.loads(done.stdout)

    broken, fixed = run("images.tar"), run("fixed.tar")
    shutil.rmtree(tmp_path, ignore_errors=True)  # half a gigabyte, which pytest would keep

    assert broken["real_images"] == ["shop-postgres:dev", "shop-redis:dev", "shop:dev"]
    (violation,) = broken["violations"]
    assert re.search(r"get 'order-\d+' .* absent, .* between: Bounce", violation["text"])
    assert fixed["violations"] == []
