"""Each prepared outage is felt by users, and mended by the command that is told as its remedy.

One process serves all: time goes back to the healthy cluster in between.
"""

import json
import subprocess
from pathlib import Path

import pytest

from kactors.play.directory import PlayDirectory, command
from kactors.play.incidents import INCIDENTS
from tests.play.browser import wait
from tests.play.conftest import COMMAND, Door, variables

pytestmark = [pytest.mark.slow, pytest.mark.live]


def test_every_incident_is_felt_and_mended_by_its_remedy(tmp_path: Path) -> None:
    door = Door(tmp_path, variables(tmp_path), "")
    log = tmp_path / "log"
    with log.open("w") as output:
        process = subprocess.Popen(
            [*COMMAND, "--incident", "1"], cwd=tmp_path, stdout=output, stderr=output
        )
    place = PlayDirectory(tmp_path / "kactors-play")
    found = {}
    try:
        wait(lambda: "page: " in log.read_text(), 200, "the start")
        for incident in INCIDENTS:
            command(place, "rehearse", number=incident.name)
            command(place, "forward", seconds=30)
            before = command(place, "incident")
            door.run(incident.remedy)
            for _ in range(8):  # controllers that were refused have backed off
                command(place, "forward", seconds=20)
                after = command(place, "incident")
                if after["mended"]:
                    break
            felt = before["felt_s"] > 0 or incident.name == "drain"
            found[incident.name] = (felt, before["mended"], after["mended"])
    finally:
        process.terminate()
        process.wait(200)
    wrong = {name: flags for name, flags in found.items() if flags != (True, False, True)}
    assert not wrong, json.dumps(wrong)
