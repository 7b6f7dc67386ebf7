"""The marker ``reports``, with which a test shows that a finding or a warning can appear.

`tests/test_codes.py` demands such a test for each code in the source.
"""

from tempfile import TemporaryFile
from unittest.mock import patch

import pytest

from kactors.evidence.notice import Notice


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    """Fail a test in which one of the codes of its marker does not appear.

    A code appears when its notice is made in this process or in a fork, or arrives from a worker.
    """
    promised = {str(code) for marker in item.iter_markers("reports") for code in marker.args}
    if not promised:
        return (yield)
    create = Notice.__new__
    with TemporaryFile("a+b", buffering=0) as log:

        def create_and_log(cls, code, text, /, **fields):
            log.write(f"{code} {fields.get('evidence', '')}\n".encode())
            return create(cls, code, text, **fields)

        with patch.object(Notice, "__new__", staticmethod(create_and_log)):
            result = yield
        log.seek(0)
        missing = promised - set(log.read().decode().split())
    assert not missing, f"these codes of the marker `reports` did not appear: {sorted(missing)}"
    return result
