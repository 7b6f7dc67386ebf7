"""The guide's carts pass their own test, and survive a kill as real processes."""

import os
import re
import signal
import subprocess
import sys

import httpx
import pytest

from kactors.faults import At, ClockJump
from tests.entities.notebooks import Site
from tests.guides.programs import GUIDES
from tests.guides.test_replicated_service import free_ports
from tests.pytest_plugin.inner_runs import WITHOUT_LITERALS
from tests.seeds import usually

GUIDE = (GUIDES / "entities.md").read_text(encoding="utf-8")
CARTS, TEST, EXPIRY, MERGE = re.findall(r"```python\n(.*?)```", GUIDE, re.DOTALL)
SHOP = (GUIDES / "carts" / "shop.py").read_text(encoding="utf-8")


def test_the_carts_have_at_most_thirty_lines():
    assert len(CARTS.splitlines()) <= 30


@pytest.mark.slow
def test_the_carts_pass_their_test(tmp_path):
    (tmp_path / "conftest.py").write_text(WITHOUT_LITERALS)
    (tmp_path / "carts.py").write_text(CARTS)
    examples = f"examples={usually(3, nightly=100)}"
    (tmp_path / "test_carts.py").write_text(TEST.replace("examples=25", examples))
    command = [sys.executable, "-m", "pytest", "-p", "hypothesispytest", "--hypothesis-seed=0"]
    env = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, check=False)
    assert done.returncode == 0, done.stdout.decode()[-3000:]


@pytest.mark.slow
def test_a_cart_expires_when_the_clocks_jump():
    carts = {"__name__": __name__}
    exec(CARTS + EXPIRY, carts)
    site = Site(carts["ExpiringCart"])
    with site.worlds.pop() as world:
        assert site.ask(carts["Add"]("tea")) == {"tea": 1}
        for host in world.hosts:
            world.inject(ClockJump(host, 3600, start=At(0)))
        world.run_for(2)
        assert site.ask(carts["Get"]()) == {}


@pytest.mark.slow
def test_a_guests_cart_moves_to_the_customer():
    carts = {"__name__": __name__}
    exec(CARTS + EXPIRY + MERGE, carts)
    site = Site(carts["SharedCart"])
    with site.worlds.pop():
        for request in (carts["Add"]("milk"), carts["Add"]("tea"), carts["Merge"]("ada")):
            site.ask(request, "guest")
        assert site.run(carts["wait_for_tea"], site.client, "ada") == 2
        assert site.run(site.client.ids, site.kind) == ["ada"]


@pytest.mark.nightly
@pytest.mark.slow
@pytest.mark.live
def test_the_shop_survives_a_kill_and_takes_a_fourth_host(tmp_path):
    (tmp_path / "carts.py").write_text(CARTS)
    (tmp_path / "shop.py").write_text(SHOP)
    first, processes = free_ports(16, above=17_000), {}
    # The retries are those of connecting, to a process that is still starting.
    http = httpx.Client(transport=httpx.HTTPTransport(retries=8), timeout=60)

    def start(name):
        command = [sys.executable, "shop.py", name, str(first)]
        processes[name] = subprocess.Popen(command, cwd=tmp_path)

    def add_to_all(name):
        url = f"http://127.0.0.1:{first + 'abcd'.index(name)}/carts"
        return {http.post(f"{url}/{number}/tea").json()["tea"] for number in range(12)}

    try:
        for name in "abc":
            start(name)
        assert add_to_all("a") == {1}
        processes["a"].kill()
        start("d")
        assert add_to_all("b") == {2}
        assert add_to_all("d") == {3}
        processes["d"].terminate()
        assert processes["d"].wait() == -signal.SIGTERM
        assert add_to_all("c") == {4}
    finally:
        http.close()
        for process in processes.values():
            process.kill()
            process.wait()
