"""Executables and Python programs alike can save their state when their host is rebooted."""

import sys

import pytest

from kactors.actors import World
from kactors.faults import At, For, Reboot

pytestmark = pytest.mark.slow

SERVICE = """
import os, signal, sys, time
print(open("state").read() if os.path.exists("state") else "empty", flush=True)
def stop(*_):
    time.sleep(1)
    with open("state", "w") as file:
        file.write("saved")
    sys.exit(1)
signal.signal(signal.SIGTERM, stop)
time.sleep(1000)
"""


@pytest.mark.parametrize("python", ["python", f"env {sys.executable} -S"])
def test_what_a_service_saves_on_sigterm_survives_a_later_power_failure(
    python, tmp_path, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "service.py").write_text(SERVICE)
    with World(1) as world:
        host = world.add_host("a")
        program = host.run_program(f"{python} service.py")
        world.inject(Reboot("a", start=At(1), end=For(5)))
        for power in (True, False):
            world.run_for(10)
            world.crash("a", power=power)
            host.machine.restart()
        world.run_for(1)

        assert program.output.split() == ["empty", "saved", "saved", "saved"]
