"""The benchmark of executables keeps its contract."""

import json
import shutil

import pytest
from click.testing import CliRunner

from benchmarks import executables
from kactors.programs.native import NativeUnavailable, check_available


def test_the_start_is_not_counted_in_the_speed(monkeypatch: pytest.MonkeyPatch) -> None:
    """It takes three seconds here, and each client adds as much as idle members cost."""
    monkeypatch.setattr(
        executables, "cpu_seconds", lambda span, clients: 3 + span * (1 + clients) / 20
    )
    monkeypatch.setattr(executables, "redis_seconds", lambda requests: 3 + requests / 500)
    monkeypatch.setattr(shutil, "which", str)

    result = CliRunner().invoke(executables.main, ["--quick", "--json"])

    assert result.exit_code == 0, result.output
    rows = json.loads(result.stdout)["rows"]
    assert [row["ours"] for row in rows] == pytest.approx([20, 5, 2])
    assert [row["ratio"] for row in rows] == pytest.approx([20, 5, None])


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
