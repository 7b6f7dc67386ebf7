"""The account of a pod's CPU time in a live control plane."""

import json
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

import kactors
from benchmarks import live_pod, work_sampler


def called_from(*files):
    """Return the work of a stack whose functions are in these files, the outermost first."""

    def call():
        return work_sampler.work_of(sys._getframe())

    for file in reversed(files):
        call = eval(compile("lambda: call()", f"/lib/kactors/{file}", "eval"), {"call": call})
    return call()


def test_a_library_is_charged_to_the_innermost_work_that_has_called_it():
    stack = "actors/dispatch.py", "apiserver/admission/pods.py", "api/objects.py"

    assert called_from(*stack) == "admission"


def test_all_files_that_the_sampler_names_exist():
    package = Path(kactors.__file__).parent

    for beginnings in work_sampler._WORK.values():
        for beginning in beginnings:
            assert any(package.glob(f"{beginning}*")), beginning


@pytest.mark.live
@pytest.mark.slow
def test_the_kinds_of_work_add_up_to_the_cost_of_a_pod():
    result = CliRunner().invoke(live_pod.main, ["--quick", "--json"])

    assert result.exit_code == 0, result.output
    costs = {row["what"]: row["ours"] for row in json.loads(result.output)["rows"]}
    whole = costs.pop("all")
    assert whole == pytest.approx(sum(costs.values()))
    assert costs["HTTP and TLS"] > 0
    assert costs["the event loop"] < whole / 2
