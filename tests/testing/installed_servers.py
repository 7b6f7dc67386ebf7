"""The marker for tests that run the machine's PostgreSQL and Redis on simulated hosts."""

import shutil

import pytest

from kactors.programs import ProgramError
from kactors.programs.native import check_available
from kactors.testing.servers import _postgres_programs


def _why_not():
    try:
        _postgres_programs()
        check_available(images=True)
    except ProgramError as reason:
        return str(reason)
    return "" if shutil.which("redis-server") else "apt-get install redis-server"


needs_servers = pytest.mark.skipif(bool(reason := _why_not()), reason=reason)
