"""The marker ``reports``, with which a test shows the exit status of a code with default settings.

`tests/test_codes.py` demands such a test for each row of the table of kinds, and for each evidence.
"""

from tempfile import TemporaryFile
from unittest.mock import patch

import pytest

from kactors.evidence.kinds import KINDS
from kactors.evidence.verdict import Judgement

STATUS_OF_KIND = {"finding": 1, "gap": 3, "warning": 0}


def rows_shown(judgement):
    """Yield the rows of the table, and the codes of evidence, whose status a verdict has."""
    if "strict mode" in judgement.reason:
        return
    for notice in (*judgement.findings, *judgement.warnings):
        row = f"{notice.code}/{notice.case}" if notice.case else notice.code
        if row in KINDS and STATUS_OF_KIND[KINDS[row]] == judgement.exit_status:
            yield row
    if judgement.verdict == "inconclusive":
        for required in judgement.evidence.values():
            yield from (evidence.code for evidence in required if not evidence.observed)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    """Fail a test unless each code of its marker is in a verdict of this process or of a fork."""
    promised = {str(code) for marker in item.iter_markers("reports") for code in marker.args}
    if not promised:
        return (yield)
    initialize = Judgement.__init__
    with TemporaryFile("a+b", buffering=0) as log:

        def initialize_and_log(judgement, *args, **keywords):
            initialize(judgement, *args, **keywords)
            log.write(" ".join((*rows_shown(judgement), "\n")).encode())

        with patch.object(Judgement, "__init__", initialize_and_log):
            result = yield
        log.seek(0)
        missing = sorted(promised - set(log.read().decode().split()))
    assert not missing, f"no verdict had these codes with the exit status of their kind: {missing}"
    return result
