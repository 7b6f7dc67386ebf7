"""The benchmark of executables keeps its contract."""

import shutil

import pytest

from benchmarks import executables
from kactors.programs.native import NativeUnavailable, check_available


@pytest.mark.slow
@pytest.mark.skipif(shutil.which("etcd") is None, reason="apt-get install etcd-server")
def test_etcd_with_clients_and_redis_are_measured() -> None:
    try:
        check_available()
    except NativeUnavailable as reason:
        pytest.skip(str(reason))

    assert executables.cpu_seconds(executables.START_SECONDS, clients=3) > 0
    if shutil.which("redis-server") and shutil.which("redis-cli"):
        assert executables.redis_seconds(10) > 0
