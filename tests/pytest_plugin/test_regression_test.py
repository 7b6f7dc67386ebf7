"""The source of printed regression tests: faults where they were drawn, imports, other names."""

import pytest

from kactors.operators.marked_tests.regression_test import FaultsOfPart, regression_test
from kactors.scenario import Topology
from kactors.scenario.oracles import ORACLES

pytestmark = pytest.mark.slow

pytest_plugins = "pytester"

CRASH = "Crash('m1', start=At(1))"


def printed(pytester, source, line, **marker):
    """Return the regression test of the last test in a file, without its imports, and these."""
    item = pytester.getitems(source)[-1]
    code = regression_test(item, marker, 0, [FaultsOfPart(line, (CRASH,))])
    compile(code, "printed", "exec")
    imports, _, test = code.partition("\n\n\n")
    return test, imports


def test_faults_are_injected_before_the_line_with_which_their_part_began(pytester):
    test, imports = printed(
        pytester,
        """
import pytest
from base64 import b64decode, b64encode
import json

@pytest.mark.kactors(seeds=50)
def test_it(cluster):
    '''A docstring.'''
    cluster.run_program("main.py")
    with cluster:
        cluster.apply(
            b64encode("x"))
""",
        11,
        seeds=50,
    )
    assert test.splitlines() == [
        "@pytest.mark.kactors(storm=None, seeds=1)",
        "def test_it_with_crash(cluster):",
        "    '''A docstring.'''",
        '    cluster.run_program("main.py")',
        "    with cluster:",
        "        cluster.inject(",
        f"            {CRASH},",
        "        )",
        "        cluster.apply(",
        '            b64encode("x"))',
    ]
    assert imports.splitlines() == [
        "import pytest",
        "from base64 import b64encode",
        "from kactors.scenario import At, Crash",
    ]


@pytest.mark.parametrize(
    ("line", "before"),
    [(5, "for name in"), (6, "for name in"), (8, "cluster.settle()"), (0, "for name in")],
)
def test_faults_are_injected_once(pytester, line, before):
    """Before a loop, if their part began in it; first of all, if nobody knows where it began."""
    source = """
import pytest
@pytest.mark.kactors
def test_it(cluster):
    'A docstring.'
    for name in "ab":
        cluster.apply(name)
    if cluster:
        cluster.settle()
"""
    test, _ = printed(pytester, source, line)
    assert test.partition(f"{CRASH},")[2].split("\n")[2].strip().startswith(before)


def test_helpers_and_fixtures_are_imported_from_the_test_s_own_file(pytester):
    test, imports = printed(
        pytester,
        """
import pytest
LIMIT, OTHER = 3, 4

@pytest.fixture(name="given")
def _given(): return 1

@pytest.fixture(autouse=True)
def always(): pass

@pytest.fixture
def unused(): pass

def helper(): return LIMIT

chaos = pytest.mark.kactors(nodes=2)

@chaos
@pytest.mark.parametrize("size", [1, 2])
def test_it(cluster, given, size):
    assert helper() == LIMIT
""",
        21,
        nodes=2,
        chaos=4.0,
    )
    module = "test_helpers_and_fixtures_are_imported_from_the_test_s_own_file"
    assert f"from {module} import LIMIT, _given, always, chaos, helper" in imports
    assert test.startswith(
        '@chaos\n@pytest.mark.parametrize("size", [1, 2])\n'
        "@pytest.mark.kactors(storm=None, seeds=1, nodes=2, chaos=4.0)\ndef test_it_with_crash("
    )


def test_a_method_keeps_what_its_class_has_besides_tests(pytester):
    test, imports = printed(
        pytester,
        """
import pytest

class TestIt:
    size = 3

    @pytest.fixture
    def given(self): return self.size

    def test_other(self): pass

    @pytest.mark.kactors
    def test_it(self, cluster, given):
        cluster.settle()
""",
        14,
        topology=Topology(masters=3),
        oracles=ORACLES[:1],
    )
    assert test.startswith("class TestItWithFaults:\n")
    assert "size = 3" in test
    assert "def given(self)" in test
    assert "test_other" not in test
    assert f"for oracle in ORACLES if oracle.name in ['{ORACLES[0].name}']" in test
    assert imports.splitlines() == [
        "import pytest",
        "from kactors.scenario import At, Crash, Machine, NodePool, ORACLES, Topology",
    ]


def test_faults_are_injected_through_the_fixture_that_the_test_uses(pytester):
    test, _ = printed(pytester, "def test_it(cluster, kactors_cluster):\n    pass", 2)
    assert "    kactors_cluster.inject(" in test


def test_exactly_what_the_module_has_and_the_test_needs_is_imported(pytester):
    _, imports = printed(
        pytester,
        """
from __future__ import annotations
from base64 import *
from typing import TYPE_CHECKING
import pytest
if TYPE_CHECKING:
    from pathlib import Path
\f
NAMES = [name for name in "ab"]

@pytest.fixture
def base(): pass

@pytest.fixture
def given(base): pass

def test_it(cluster, given: Path):
    for name in NAMES:
        b64encode(name)
""",
        18,
    )
    assert imports.splitlines()[0] == "from __future__ import annotations"
    assert imports.endswith(" import NAMES, b64encode, base, given")


def test_a_test_that_has_its_cluster_only_through_a_fixture_cannot_inject_faults(pytester):
    item = pytester.getitem("def test_func(operator):\n    pass")
    assert regression_test(item, {}, 0, [FaultsOfPart(2, (CRASH,))]) == ""
