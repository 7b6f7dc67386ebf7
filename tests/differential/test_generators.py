import secrets  # noqa: TID251 - the nightly run looks for new failures

import pytest

from kactors.system import platforms
from tests.differential.harness import Comparison, generator_names, load
from tests.seeds import usually

pytestmark = [
    pytest.mark.slow,
    pytest.mark.live,
    pytest.mark.skipif(not platforms.IS_LINUX, reason="simulated hosts behave as Linux does"),
]


@pytest.mark.parametrize("name", generator_names())
def test_generated_programs_behave_as_they_really_do(name):
    first = usually(0, nightly=secrets.randbelow(10**9))
    end = first + usually(5, nightly=500)
    comparison = Comparison(load(name), range(first, end))
    assert comparison.passed, f"python -m tests.differential {name} {first} {end}\n{comparison}"
