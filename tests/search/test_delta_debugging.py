"""Delta debugging: what is needed stays, within a budget."""

from hypothesis import given
from hypothesis import strategies as st

from kactors.search.delta_debugging import Search, ddmin


@given(st.integers(0, 40).flatmap(lambda n: st.tuples(st.just(n), st.sets(st.integers(0, 40)))))
def test_exactly_what_is_needed_is_left(drawn: tuple[int, set[int]]) -> None:
    """In its order, if all of it is needed together."""
    length, chosen = drawn
    needed = {index for index in chosen if index < length}

    assert ddmin(range(length), lambda kept: needed <= set(kept)) == tuple(sorted(needed))


def test_a_search_keeps_the_smallest_that_fails_and_what_came_of_it() -> None:
    tried: list[str] = []

    def attempt(case: str) -> int | None:
        tried.append(case)
        return len(case) if "x" in case else None

    search = Search("abxcd", 5, attempt, runs=20)
    search.drop(search.best, "".join)
    search.descend(lambda best: [best, best.upper()])

    assert (search.best, search.failure, search.left) == ("x", 1, 20 - len(tried))
    poor = Search("abxcd", 5, attempt, runs=1)
    poor.drop(poor.best, "".join)
    assert (poor.best, poor.left) == ("abxcd", 0)
