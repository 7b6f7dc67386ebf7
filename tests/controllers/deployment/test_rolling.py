"""Tests of the arithmetic of rolling updates."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.controllers.deployment.rolling import (
    Limits,
    SetCount,
    limits_of,
    new_set_replicas,
    old_sets_replicas,
    proportional_replicas,
    total,
)
from kactors.controllers.errors import MalformedPercentage
from tests.controllers.objects import deployment


@st.composite
def counts(draw: st.DrawFn, name: str) -> SetCount:
    """Draw a ReplicaSet whose status may be older than its spec."""
    return SetCount(
        name=name,
        created_ns=draw(st.integers(0, 5)),
        replicas=draw(st.integers(0, 12)),
        available=draw(st.integers(0, 12)),
        max_replicas=draw(st.integers(0, 20)),
    )


def all_limits() -> st.SearchStrategy[Limits]:
    """Return limits that let something move."""
    return st.builds(
        lambda desired, surge, unavailable: Limits(
            desired, surge, min(unavailable or (not surge), desired)
        ),
        st.integers(0, 12), st.integers(0, 5), st.integers(0, 5),
    )  # fmt: skip


olds_strategy = st.integers(0, 3).flatmap(
    lambda n: st.tuples(*(counts(f"old-{i}") for i in range(n)))
)


@given(limits=all_limits(), new=counts("new"), olds=olds_strategy)
def test_growing_keeps_within_the_surge(
    limits: Limits, new: SetCount, olds: tuple[SetCount, ...]
) -> None:
    """The new ReplicaSet never grows beyond what is desired, nor the whole beyond the surge."""
    size = new_set_replicas(limits, new, olds)
    assert size <= max(limits.desired, 0)
    if size > new.replicas:
        assert size + total(olds) <= limits.most


@given(limits=all_limits(), new=counts("new"), olds=olds_strategy)
def test_shrinking_never_costs_availability(
    limits: Limits, new: SetCount, olds: tuple[SetCount, ...]
) -> None:
    """Old ones shrink only as far as enough stays available, and never grow."""
    sizes = old_sets_replicas(limits, new, olds)
    before = sum(sizes.surely_available for sizes in (*olds, new))
    after = new.surely_available
    for old in olds:
        size = sizes.get(old.name, old.replicas)
        assert 0 <= size <= old.replicas
        after += min(old.available, size)
    assert after >= min(before, limits.least_available)


@given(limits=all_limits(), first=st.integers(0, 15))
def test_every_update_comes_to_its_end(limits: Limits, first: int) -> None:
    """With pods that all become available, steps lead from the old to the new and then stop."""
    old, new = SetCount("old", 0, first, first), SetCount("new", 1, 0, 0)
    for _ in range(200):
        before = old, new
        size = new_set_replicas(limits, new, [old])
        if size != new.replicas:
            new = SetCount("new", 1, size, size)
        else:
            replicas = old_sets_replicas(limits, new, [old]).get("old", old.replicas)
            old = SetCount("old", 0, replicas, replicas)
        assert new.replicas + old.replicas <= max(limits.most, first)
        if (old, new) == before:
            break
    assert (old.replicas, new.replicas) == (0, limits.desired)


@given(
    limits=all_limits(),
    sets=st.integers(2, 4).flatmap(lambda n: st.tuples(*(counts(f"s{i}") for i in range(n)))),
    known=st.integers(0, 20),
)
def test_shares_add_up(limits: Limits, sets: tuple[SetCount, ...], known: int) -> None:
    """After scaling in the middle of an update there are as many replicas as there may be."""
    sets = tuple(replica_set for replica_set in sets if replica_set.replicas)
    sizes = proportional_replicas(limits, sets, known)
    assert all(size >= 0 for size in sizes.values())
    if sets:
        allowed = limits.most if limits.desired else 0
        # Only the largest ReplicaSet makes up for rounding, and it cannot shrink below zero.
        most = max(replica_set.replicas for replica_set in sets)
        is_emptied = any(sizes[one.name] == 0 for one in sets if one.replicas == most)
        assert sum(sizes.values()) == allowed or (is_emptied and sum(sizes.values()) > allowed)


def test_shares_are_in_proportion() -> None:
    """Upstream's example: 10 + 3 replicas of a Deployment that grows from 10 to 20."""
    limits = Limits(desired=20, max_surge=5, max_unavailable=5)
    old = SetCount("old", 0, 8, 8, max_replicas=13)
    new = SetCount("new", 1, 5, 0, max_replicas=13)
    assert proportional_replicas(limits, [old, new], 13) == {"old": 15, "new": 10}


@pytest.mark.parametrize(
    ("surge", "unavailable", "expected"),
    [
        ("25%", "25%", (3, 2)),
        (0, "1%", (0, 1)),
        (2, 30, (2, 10)),
        ("100%", 0, (10, 0)),
        ("39%", "39%", (4, 3)),
        (1, 10, (1, 10)),
        (1, "50%", (1, 5)),
        (1, "100%", (1, 10)),
    ],
)
def test_limits(surge: int | str, unavailable: int | str, expected: tuple[int, int]) -> None:
    """Surge is rounded up, unavailability down; they are never both nothing."""
    rolling = {"maxSurge": surge, "maxUnavailable": unavailable}
    strategy = {"type": "RollingUpdate", "rollingUpdate": rolling}
    limits = limits_of(deployment(replicas=10, strategy=strategy))
    assert (limits.max_surge, limits.max_unavailable) == expected


def test_nothing_is_unavailable_where_nothing_is_desired() -> None:
    assert limits_of(deployment(replicas=0)).max_unavailable == 0
    assert limits_of(deployment(strategy={"type": "Recreate"})) == Limits(3, 0, 0)


@pytest.mark.parametrize(
    ("surge", "old", "new", "expected"),
    [(0, 10, 0, 0), (2, 10, 0, 2), (2, 5, 0, 7), (2, 10, 2, 2), (2, 2, 11, 10)],
)
def test_the_new_one_grows_into_the_room_there_is(
    surge: int, old: int, new: int, expected: int
) -> None:
    """Upstream's rows of ``reconcileNewReplicaSet``."""
    olds = [SetCount("old", 0, old, old)]
    assert new_set_replicas(Limits(10, surge, 0), SetCount("new", 1, new, 0), olds) == expected


@pytest.mark.parametrize(
    ("unavailable", "old", "new", "available", "expected"),
    [
        (1, 10, 0, 10, 9),
        (2, 10, 0, 10, 8),
        (2, 10, 0, 8, 8),  # the two that do not work go
        (2, 10, 0, 9, 8),  # one that does not work, and one that does
        (2, 8, 2, 8, 8),  # the new ones are those that may be missing
        (2, 10, 0, 1, 8),
        (2, 0, 0, 0, 0),
    ],
)
def test_old_ones_shrink_as_far_as_they_may(
    unavailable: int, old: int, new: int, available: int, expected: int
) -> None:
    """Upstream's rows of ``reconcileOldReplicaSets``."""
    olds = [SetCount("old", 0, old, available)]
    sizes = old_sets_replicas(Limits(10, 0, unavailable), SetCount("new", 1, new, 0), olds)
    assert sizes.get("old", old) == expected


@pytest.mark.parametrize(
    ("before", "after", "sizes", "expected"),
    [  # from the newest to the oldest
        (5, 10, (2, 3), (4, 6)),
        (5, 3, (2, 3), (1, 2)),
        (9, 4, (8, 1), (4, 0)),
        (7, 10, (2, 3, 2), (3, 4, 3)),
        (13, 8, (2, 8, 3), (1, 5, 2)),
        (3, 4, (1, 1, 1), (2, 1, 1)),  # what is left over goes to the newest
        (3, 2, (1, 1, 1), (1, 1, 0)),  # and is taken from the oldest
        (4, 5, (2, 2), (3, 2)),
        (6, 0, (3, 2, 1), (0, 0, 0)),
        (10, 14, (7, 3), (10, 4)),
    ],
)
def test_scaling_in_the_middle_of_an_update(
    before: int, after: int, sizes: tuple[int, ...], expected: tuple[int, ...]
) -> None:
    """Upstream's rows of ``scale`` without surge."""
    sets = [SetCount(f"{age}", -age, size, size, before) for age, size in enumerate(sizes)]
    found = proportional_replicas(Limits(after, 0, 1), sets, before)
    assert tuple(found[replica_set.name] for replica_set in sets) == expected


def test_scaling_counts_the_surge() -> None:
    """Of before and of now; one that missed a change of scale makes up for it."""
    surging = [SetCount("new", 1, 6, 6, 12), SetCount("old", 0, 6, 6, 12)]
    assert proportional_replicas(Limits(20, 2, 1), surging, 12) == {"new": 11, "old": 11}
    both = [SetCount("new", 1, 5, 5, 13), SetCount("old", 0, 8, 8, 13)]
    assert proportional_replicas(Limits(50, 6, 1), both, 13) == {"new": 22, "old": 34}
    behind = [SetCount("3", 3, 2, 2, 5), SetCount("2", 2, 1, 1, 3), SetCount("1", 1, 1, 1, 5)]
    assert proportional_replicas(Limits(5, 0, 1), behind, 5) == {"3": 2, "2": 2, "1": 1}


def test_limits_that_say_nothing() -> None:
    """Values that are neither numbers nor percentages are refused."""
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": "many"}}
    with pytest.raises(MalformedPercentage, match="'many' was given as a number or a percentage"):
        limits_of(deployment(strategy=strategy))


def test_only_the_largest_set_makes_up_for_rounding() -> None:
    sets = [SetCount(f"s{number}", number, 1, 1, max_replicas=4) for number in range(4)]
    assert proportional_replicas(Limits(2, 0, 1), sets, 4) == {"s0": 0, "s1": 1, "s2": 1, "s3": 1}
