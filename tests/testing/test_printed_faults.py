"""The faults in the reports of stores and of Maelstrom's programs can be pasted into a test."""

import pytest

import kactors
import kactors.faults
from kactors.faults.vocabulary import VOCABULARY
from kactors.testing import Store
from kactors.testing.maelstrom.nemesis import NEMESES, draw_faults
from kactors.testing.stores.schedule import draw_schedule

MEMBERS = ("m1", "m2", "m3", "m4", "m5")


def faults_of_stores():
    store = Store(members=dict.fromkeys(MEMBERS, "true"), client=print, faults=tuple(VOCABULARY))
    return [fault for number in range(40) for fault in draw_schedule(store, 0, number).plan]


def faults_of_maelstrom():
    return list(draw_faults(tuple(NEMESES), MEMBERS, seed=0, seconds=10, interval=2))


@pytest.mark.parametrize("draw", [faults_of_stores, faults_of_maelstrom])
def test_a_printed_fault_needs_only_the_names_of_a_public_module(draw):
    public = {name: getattr(kactors.faults, name) for name in kactors.faults.__all__}
    faults = draw()

    assert "kactors.faults" in kactors.PUBLIC_MODULES
    assert len(faults) > len(VOCABULARY)
    assert eval(repr(faults), public) == faults
