"""The members that an inquiry names, from evidence that is given."""

from unittest.mock import Mock

import pytest

from kactors.testing.raft.hosted.causes import Inquiry
from kactors.testing.raft.hosted.evidence import Loss


@pytest.fixture(autouse=True)
def _each_experiment_cures(monkeypatch):
    monkeypatch.setattr(Inquiry, "_is_cured_by", lambda *_: True)


@pytest.mark.parametrize(
    ("members", "words"),
    [([1], "With that data"), ([3, 1, 2], "The same happened to members 2 and 3. With that data")],
)
def test_one_loss_is_described_and_the_other_members_with_it_are_named(members, words):
    loss = Loss(0, 0, "log", b"x", None, Mock(lines=()), was_syncing=False, was_told=True)
    evidence = Mock(losses=[loss._replace(member=member) for member in members])

    first, last = Inquiry(Mock(), evidence, Mock()).causes()

    assert first.startswith("The power of member 1 failed")
    assert last.startswith(words)


def test_the_first_of_several_blocked_members_is_named():
    inquiry = Inquiry(Mock(), Mock(connecting=[(2, ()), (3, ())]), Mock())

    assert next(inquiry._blocked_connection()).startswith("Member 2 is blocked")
