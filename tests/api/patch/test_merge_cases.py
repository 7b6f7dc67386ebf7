"""Merge patches between three states, by the rows of upstream's own test (Apache License 2.0)."""

from pathlib import Path

from kactors.api.objects import same
from kactors.api.patch import apply_merge_patch, create_merge_patch
from kactors.api.patch.three_way import create_three_way_patch
from tests.tables import rows

CASES = Path(__file__).parent / "cases" / "merge.jsonl"
#: A definition without any of the fields: all lists are replaced.
PLAIN = "meta.v1.ListMeta"


def test_patches_lead_to_upstreams_result() -> None:
    """Upstream's patch does, the one made of two states, and the one made of three."""
    wrong = []
    for row, original, modified, current, patch, expected in rows(CASES):
        own = create_three_way_patch(original, modified, current, PLAIN)
        for candidate in (patch, create_merge_patch(current, expected), own):
            found = apply_merge_patch(current, candidate)
            if not same(found, expected):
                wrong.append((row, candidate, found))
    assert not wrong
