"""Crashes and pauses are aimed where they do most harm, and the report names the lost files."""

import sys
from pathlib import Path

import attrs
import pytest

from kactors.checking.operation import time_text
from kactors.faults import At, Bounce, FaultPlan, For, Point, ProbeHit, StalledDisk, Stop, When
from kactors.runtime import stream
from kactors.search.campaign import Campaign
from kactors.testing.stores import Store
from kactors.testing.stores.aims import late_answers
from kactors.testing.stores.report import as_json, failure_lines
from kactors.testing.stores.run import Schedule, StoreSubject
from tests.testing.stores.test_default_faults import Client

SERVER = Path(__file__).with_name("journal_store.py")
SHORT = Schedule(1, FaultPlan(), seconds=2.0)
DOWN = For(0.3)


def subject(*options, members=("m1",)):
    command = f"env {sys.executable} -S {SERVER} {' '.join(options)}"
    members = dict.fromkeys(members, command)
    return StoreSubject(Store(members=members, client=Client, start=0.5, faults=("power",)))


def first_failure(mistake, *faults):
    """Return the first of a few seeds that fails; a power failure keeps unsynced data by chance."""
    schedules = (attrs.evolve(SHORT, seed=seed, plan=FaultPlan(faults)) for seed in range(8))
    failure = next(filter(lambda one: one.violation, map(subject(mistake).run, schedules)))
    assert subject().run(failure.schedule).violation is None
    return failure


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mistake", "trigger"),
    [("late-sync", Point("sync", "m1")), ("sync-at-next-request", ProbeHit("acknowledgement"))],
)
def test_a_power_failure_right_after_an_answer_finds_a_late_sync(mistake, trigger):
    failure = first_failure(mistake, Bounce("m1", start=When(trigger, 5), end=DOWN))

    text = "\n".join(failure_lines(failure))
    assert "Lost: 1 acknowledged write" in text
    assert ", /var/lib/journal: " in text.partition("discarded what was not synced:")[2]
    assert text.endswith(f"# at {time_text(failure.lost_files['m1'][0].at_ns)}")
    (file,) = as_json(Campaign(), failure, 0.0)["lost_files"]
    assert (file["member"], file["path"], file["change"]) == ("m1", "/var/lib/journal", "data")


@pytest.mark.slow
def test_a_power_failure_in_a_recovery_finds_a_file_that_is_rewritten_in_place():
    # The server syncs its folder, truncates the file, and writes it.
    in_recovery = When(ProbeHit("recovery-of-m1"), 3)

    failure = first_failure(
        "rewrite", Bounce("m1", start=At(1), end=DOWN), Bounce("m1", start=in_recovery, end=DOWN)
    )

    assert failure.symptom in {"a lost write", "a stale read"}


@pytest.mark.slow
def test_the_report_names_the_file_whose_write_has_waited_for_a_stalled_disk():
    plan = FaultPlan((StalledDisk("m1", start=At(0.5), end=For(1)),))

    lines = failure_lines(subject().run(attrs.evolve(SHORT, plan=plan)))

    heading = lines.index("Writes that waited for a stalled disk:")
    assert lines[heading + 1].endswith(", /var/lib/journal")


def test_random_schedules_have_each_aim_for_one_member_and_for_a_majority():
    three = subject(members=("m1", "m2", "m3"))
    aims = set()

    for plan in (three.draw(1, number).plan for number in range(30)):
        for fault in plan:
            together = [one for one in plan if (one.kind, one.start) == (fault.kind, fault.start)]
            trigger = getattr(fault.start, "trigger", None)
            aim = getattr(trigger, "name", "sync").partition("-")[0] if trigger else fault.kind
            aims.add((aim, len(together) > 1))

    for aim in ("Bounce", "acknowledgement", "sync", "StalledDisk"):
        assert aims >= {(aim, False), (aim, True)}
    assert ("recovery", False) in aims


def test_the_answers_that_a_leader_awaits_when_it_is_stopped_arrive_after_it_resumes():
    pause = Stop("@leader", start=At(0.1), end=For(4))

    draws = [late_answers(stream(seed, "test"), pause, 3) for seed in range(20)]

    assert {len(delays) for delays in draws} == {0, 2}
    for first, second in filter(None, draws):
        assert (first.source, second.source) == ("@follower:1", "@follower:2")
        assert first.latency != second.latency
        for delay in (first, second):
            assert (delay.target, delay.one_way) == ("@leader", True)
            assert 0 <= delay.start.seconds < 0.1
            assert delay.start.seconds + delay.latency.seconds > 4.1


@pytest.mark.parametrize(("faults", "are_late"), [(("stop", "slow"), True), (("stop",), False)])
def test_only_a_store_that_has_to_survive_slow_links_gets_late_answers(faults, are_late):
    three = StoreSubject(attrs.evolve(subject(members=("m1", "m2", "m3")).store, faults=faults))

    drawn = [fault for number in range(20) for fault in three.draw(1, number).plan]

    assert any(fault.kind == "Delay" and fault.one_way for fault in drawn) == are_late
