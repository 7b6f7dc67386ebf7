"""A fault has one name and one meaning, whichever subject it strikes."""

import pytest

from kactors.faults import FAULTS
from kactors.faults.names import EARLIER_NAMES, MEANINGS, UnknownFault, choose_faults, name_of
from kactors.faults.vocabulary import VOCABULARY, Strike
from kactors.runtime import stream
from kactors.testing.maelstrom.nemesis import FAULTS as MAELSTROM_FAULTS
from kactors.testing.raft import Kind

CLASSES = {name_of(fault_class): fault_class for fault_class in FAULTS}


def test_every_subject_uses_names_of_the_one_table():
    assert {*VOCABULARY, *MAELSTROM_FAULTS, *EARLIER_NAMES.values()} <= set(MEANINGS)
    assert not set(EARLIER_NAMES) & set(MEANINGS)


@pytest.mark.parametrize("name", [name for name in VOCABULARY if name in CLASSES])
def test_the_name_of_a_class_draws_that_class(name):
    faults = VOCABULARY[name].draw(Strike(stream(0), ("a", "b", "c"), 1.0, 2.0))

    assert type(faults[0]) is CLASSES[name]


def test_earlier_kinds_of_raft_keep_their_meaning_and_their_value():
    assert Kind.CRASH is Kind.REBOOT is Kind("crash")
    assert Kind.POWER_LOSS is Kind.LONG_BOUNCE is Kind("power loss")
    assert (repr(Kind.CRASH), Kind.WIPE.label) == ("Kind.REBOOT", "lose-disk")
    assert not {kind.label for kind in Kind} & {"crash", *EARLIER_NAMES}


def test_a_crash_is_a_power_loss_also_where_hosts_always_come_back():
    assert choose_faults(["crash", "power-loss", "drift", "ClockDrift"], VOCABULARY, "a store") == (
        "bounce",
        "clock-drift",
    )


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("kill", "did you mean 'reboot' or 'bounce'"),
        ("partitions", "did you mean 'partition'"),
        ("late-cache", "a store has no fault 'late-cache'; it has reboot, bounce"),
    ],
)
def test_a_name_that_a_subject_lacks_is_refused(name, message):
    with pytest.raises(UnknownFault, match=message):
        choose_faults([name], VOCABULARY, "a store")
