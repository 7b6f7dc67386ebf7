"""The comparison: it names the first event that differs."""

from collections.abc import Iterator

from hypothesis import given
from hypothesis import strategies as st

from kactors.evidence.compare import (
    TEXT,
    differing_window,
    first_difference,
)
from kactors.evidence.digest import Digest, DigestEvent


def events(count: int, **changed: DigestEvent) -> list[DigestEvent]:
    """Return so many events; ``at_7=...`` puts another one in the eighth place."""
    made = [DigestEvent(n * 1000, n, ("a", "x"), ("b", "y"), b"%d" % n) for n in range(count)]
    for name, event in changed.items():
        made[int(name.removeprefix("at_"))] = event
    return made


OTHER = DigestEvent(7000, 7, ("a", "x"), ("c", "y"), bytes(40))


def test_equal_runs_do_not_differ() -> None:
    assert first_difference(events(5), events(5)) is None
    assert first_difference(events(0), events(0)) is None


def test_the_first_difference_is_named_with_its_fields_and_what_came_before() -> None:
    difference = first_difference(events(10), events(10, at_7=OTHER))

    assert str(difference) == (
        "the runs differ at event 7, in its target and payload\n"
        "  both:   0.000004000 s, sequence 4: a/x -> b/y, 1 bytes 34\n"
        "  both:   0.000005000 s, sequence 5: a/x -> b/y, 1 bytes 35\n"
        "  both:   0.000006000 s, sequence 6: a/x -> b/y, 1 bytes 36\n"
        "  first:  0.000007000 s, sequence 7: a/x -> b/y, 1 bytes 37\n"
        "  second: 0.000007000 s, sequence 7: a/x -> c/y, 40 bytes " + "00" * 32 + "..."
    )


def test_a_difference_in_a_window_has_its_place_in_the_whole_run() -> None:
    difference = first_difference(events(10)[5:], events(10, at_7=OTHER)[5:], first=5)

    assert difference is not None
    assert difference.index == 7


def test_a_run_that_ends_early_differs_at_its_end() -> None:
    """Whichever of the two it is."""
    shorter = first_difference(events(3), events(5))
    longer = first_difference(events(5), events(3))

    assert shorter is not None
    assert (shorter.index, shorter.left, shorter.fields) == (3, None, ())
    assert "first:  no further event" in str(shorter)
    assert longer is not None
    assert longer.right is None


def test_a_comparison_reads_no_further_than_the_difference() -> None:
    """Endless runs can be compared."""

    def endless(last: int) -> Iterator[DigestEvent]:
        number = 0
        while True:
            yield DigestEvent(0, number, ("a", "x"), ("b", "y"), b"%d" % min(number, last))
            number += 1

    difference = first_difference(endless(1000), endless(10))

    assert difference is not None
    assert difference.index == 11


def digest_of(found: list[DigestEvent], every: int = 10) -> Digest:
    """Return the digest of these events."""
    digest = Digest(every=every)
    for event in found:
        digest.add(*event)
    return digest


@given(st.integers(1, 100), st.integers(0, 99), st.integers(0, 30), st.integers(1, 20))
def test_the_window_holds_the_first_difference(
    count: int, place: int, longer: int, every: int
) -> None:
    place %= count
    changed = events(count, **{f"at_{place}": OTHER._replace(sequence=10**6)})
    one, other = digest_of(events(count), every), digest_of(changed + events(longer), every)

    window = differing_window(one, other)

    assert window is not None
    assert window[0] <= place < window[1]
    assert window[1] - window[0] <= max(every, longer + 1) + every


@given(st.integers(0, 60), st.integers(1, 60), st.integers(1, 20))
def test_a_longer_run_differs_after_the_end_of_the_shorter(
    count: int, more: int, every: int
) -> None:
    """The window holds the first event too many."""
    window = differing_window(
        digest_of(events(count), every), digest_of(events(count + more), every)
    )

    assert window is not None
    assert window[0] <= count < window[1]


def test_equal_digests_have_no_window() -> None:
    assert differing_window(digest_of(events(25)), digest_of(events(25))) is None


def test_events_that_differ_only_in_their_time_keep_their_text() -> None:
    event = OTHER._replace(payload=TEXT + b"read(3)")

    assert str(first_difference([event], [event._replace(time_ns=1)])).count("read(3)") == 2
