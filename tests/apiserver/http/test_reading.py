"""The search for fields that a JSON body has twice."""

import json

from hypothesis import example, given
from hypothesis import strategies as st

from kactors.apiserver.http.reading import _has_unique_keys

TEXTS = st.sampled_from(['"a"', '"b"', '"\\u0061"', '":"', '"\\u003a"', '"\\u003A"', '"\\":"'])
DOCUMENTS = st.recursive(
    TEXTS | st.just("1"),
    lambda values: st.lists(st.tuples(TEXTS, values).map(" : ".join), max_size=3).map(
        lambda members: "{" + ",".join(members) + "}"
    ),
)


@given(DOCUMENTS)
@example('{"a": 1, "a": "\\u003a"}')
@example('{"a": 1, "a": "\\u003A"}')
def test_the_quick_check_misses_no_repeated_key_and_passes_ordinary_bodies(text: str) -> None:
    repeats: list[bool] = []
    json.loads(text, object_pairs_hook=lambda pairs: repeats.append(len(dict(pairs)) < len(pairs)))

    assert _has_unique_keys(text.encode()) == (not any(repeats) and "u003" not in text)
