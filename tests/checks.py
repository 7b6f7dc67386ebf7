"""The marker ``objects``, with which a test shows that a named check of a harness can fail.

`tests/test_violation_sentences.py` demands such a test for each check that is in no table there.
"""

from unittest.mock import patch

import pytest


def pytest_configure(config):
    config.addinivalue_line("markers", "objects(*checks): fails unless these checks object")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    """Fail a test in which one of the checks of its marker finds no violation."""
    silent = {check for marker in item.iter_markers("objects") for check in marker.args}
    if not silent:
        return (yield)
    # Only now, because most tests need neither harness.
    from kactors.checking.raft_invariants import Violation as RaftViolation
    from kactors.testing.etcd.violation import Violation as EtcdViolation

    def watched(cls):
        create = cls.__init__

        def create_and_note(violation, *arguments, **options):
            create(violation, *arguments, **options)
            silent.discard(violation.invariant)

        return patch.object(cls, "__init__", create_and_note)

    with watched(RaftViolation), watched(EtcdViolation):
        result = yield
    assert not silent, f"these checks of the marker `objects` did not object: {sorted(silent)}"
    return result
