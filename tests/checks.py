"""The marker ``objects``, with which a test shows that a named check of a harness can fail.

`tests/test_violation_sentences.py` demands such a test for each check that is in no table there.
"""

import sys
from contextlib import ExitStack
from unittest.mock import patch

import pytest

HARNESSES = ("kactors.checking.raft_violations", "kactors.testing.etcd.violation")


def pytest_configure(config):
    config.addinivalue_line("markers", "objects(*checks): fails unless these checks object")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    """Fail a test in which one of the checks of its marker finds no violation."""
    silent = {check for marker in item.iter_markers("objects") for check in marker.args}
    if not silent:
        return (yield)

    def watched(cls):
        create = cls.__init__

        def create_and_note(violation, *arguments, **options):
            create(violation, *arguments, **options)
            silent.discard(violation.invariant)

        return patch.object(cls, "__init__", create_and_note)

    with ExitStack() as patches:
        # A test has imported its own harness, and that of etcd needs the Kubernetes model.
        for module in filter(None, map(sys.modules.get, HARNESSES)):
            patches.enter_context(watched(module.Violation))
        result = yield
    assert not silent, f"these checks of the marker `objects` did not object: {sorted(silent)}"
    return result
