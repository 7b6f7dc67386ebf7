"""A fault has one name and one meaning, whichever subject it strikes."""

import pytest

from kactors.faults import FAULTS
from kactors.faults.names import MEANINGS, UnknownFault, choose_faults, name_of
from kactors.faults.vocabulary import VOCABULARY, Strike
from kactors.runtime import stream
from kactors.testing.maelstrom.nemesis import FAULTS as MAELSTROM_FAULTS
from kactors.testing.raft import Kind
from kactors.testing.raft.schedules.fault_choice import NAMES as RAFT_FAULTS

CLASSES = {name_of(fault_class): fault_class for fault_class in FAULTS}


def test_every_subject_uses_names_of_the_one_table():
    assert {*VOCABULARY, *MAELSTROM_FAULTS} <= set(MEANINGS)


@pytest.mark.parametrize("name", [name for name in VOCABULARY if name in CLASSES])
def test_the_name_of_a_class_draws_that_class(name):
    faults = VOCABULARY[name].draw(Strike(stream(0), ("a", "b", "c"), 1.0, 2.0))

    assert type(faults[0]) is CLASSES[name]


def test_the_kinds_of_raft_have_the_names_of_the_option():
    assert all(kind.value == kind.name.lower().replace("_", "-") for kind in Kind)
    assert set(RAFT_FAULTS.values()) <= set(MEANINGS)


def test_a_crash_is_a_power_loss_also_where_hosts_always_come_back():
    assert choose_faults(["crash", "bounce", "ClockDrift"], VOCABULARY, "a store") == (
        "bounce",
        "clock-drift",
    )


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("wipe", "a store has no fault 'wipe'"),
        ("kill", "did you mean 'reboot' or 'bounce'"),
        ("partitions", "did you mean 'partition'"),
        ("late-cache", "a store has no fault 'late-cache'; it has reboot, bounce"),
    ],
)
def test_a_name_that_a_subject_lacks_is_refused(name, message):
    with pytest.raises(UnknownFault, match=message):
        choose_faults([name], VOCABULARY, "a store")
