"""Saved failures of a Raft open in the spelling of every release, and name only public things."""

import json
from pathlib import Path

import cattrs
import pytest

import kactors
import kactors.testing.raft
from kactors.testing.raft import AIMED, Calm, Kind, RaftFault, Schedule, nth_schedule, run
from kactors.testing.raft.saved_schedule import read_schedule
from kactors.testing.raft.subject import RaftSubject
from tests.testing.raft.test_explanations import Raising, RaisingTwice
from tests.testing.raft.test_explanations import kactors as command

pytestmark = pytest.mark.usefixtures("jobs_here")

#: The names in files of 0.4.0, in the order of `Kind`.
NAMES_OF_0_4 = (
    "crash,power loss,crash at step,torn write,bounce,bounce all,wipe,pause,drift,rush,slow disk,"
    "stall disk,isolate,isolate pair,propose and isolate,deaf,mute,cut link,partition,bridge,ring,"
    "swizzle,hold,replay,lossy,echo,change,transfer,compact,burst,heal,bounce majority,stop,"
    "clock back,disk error,corruption,drop,any change,any transfer,reads,batch,hint"
)


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def replayed(raft, **fields):
    """Replay a file with these fields; return the exit status and the JSON."""
    saved = {"subject": "raft", "implementation": f"{raft.__module__}:{raft.__name__}", **fields}
    Path("failure.json").write_text(json.dumps(saved))
    result = command("replay", "failure.json", "--json", "-")
    return result.exit_code, json.loads(result.stdout)


@pytest.mark.parametrize("names", [NAMES_OF_0_4.split(","), [kind.value for kind in Kind]])
def test_each_kind_of_fault_is_read_with_its_meaning(names):
    schedule = read_schedule({"faults": [{"kind": name} for name in names]}, RaftSubject(), "")

    assert [fault.kind for fault in schedule.faults] == list(Kind)[: len(names)]


def test_a_reboot_is_saved_and_counted_by_that_name():
    schedule = Schedule(faults=(RaftFault(Kind.REBOOT),), calm=Calm.NONE)

    assert cattrs.unstructure(schedule)["faults"][0]["kind"] == "reboot"
    assert run(schedule).faults["reboot"].fired == 1


def test_a_file_with_known_texts_goes_on_to_its_saved_failure():
    status, body = replayed(RaisingTwice, schedule={"seed": 1, "known": ["valueERROR"]})

    findings = {notice["fields"]["exception"]: notice["accepted"] for notice in body["notices"]}
    assert (status, findings) == (1, {"ZeroDivisionError": False, "ValueError": True})


@pytest.mark.slow
def test_a_known_text_does_not_accept_the_saved_failure_itself():
    signature = RaftSubject(Raising).signature(run(Schedule(seed=1), Raising))

    status, body = replayed(Raising, signature=signature, schedule={"seed": 1, "known": ["Value"]})

    assert (status, body["signature"]) == (1, signature)


def test_a_failure_that_was_saved_with_a_shorter_signature_is_a_violation():
    signature = "no member stops by itself: ValueError"

    status, body = replayed(Raising, signature=signature, schedule={"seed": 1})

    assert (status, body["verdict"]) == (1, "violated")


@pytest.mark.parametrize("number", range(4))
def test_a_printed_schedule_needs_only_the_names_of_a_public_module(number):
    module = kactors.testing.raft
    schedule = nth_schedule(0, number, scope=AIMED)
    public = {name: getattr(module, name) for name in module.__all__}

    assert module.__name__ in kactors.PUBLIC_MODULES
    assert eval(str(schedule), public) == schedule
