"""The gate's benchmark generates changes and judges them."""

from pathlib import Path

import pytest

from benchmarks.gate.changes import APPLICATIONS, generate, manifests, operators
from benchmarks.gate.judge import Gate
from tests.seeds import usually


@pytest.mark.slow
def test_the_gate_judges_a_sample_rightly(tmp_path: Path) -> None:
    changes = generate(manifests(APPLICATIONS / "shop.yaml"), operators("first"), seed=0)
    sample = [next(one for one in changes if one.harmful == harmful) for harmful in (True, False)]

    results = list(map(Gate(tmp_path).judge, usually(sample, nightly=changes[:8])))

    assert {result.harmful for result in results} == {True, False}
    assert [result for result in results if not result.right] == []
