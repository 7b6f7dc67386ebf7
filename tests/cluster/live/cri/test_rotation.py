"""Logs that have grown too long."""

from pathlib import Path

import pytest
import trio  # noqa: TID251 - containers are live

from kactors.cluster.live.cri.rotation import rotate
from kactors.transport.grpc import GrpcError, StatusCode


def test_a_long_log_makes_room_and_old_parts_go(tmp_path: Path) -> None:
    log = tmp_path / "0.log"

    async def reopen() -> None:
        log.touch()

    async def story() -> None:
        log.write_text("short")
        assert not await rotate(log, "0", reopen, 5)
        for moment in range(1, 8):
            log.write_text(f"part {moment}")
            assert await rotate(log, str(moment), reopen, 5)

    trio.run(story)
    assert log.read_text() == ""
    parts = sorted(path.name for path in tmp_path.iterdir())
    assert parts == ["0.log", "0.log.4", "0.log.5", "0.log.6", "0.log.7"]


def test_a_log_goes_on_if_the_runtime_keeps_its_file(tmp_path: Path) -> None:
    log = tmp_path / "0.log"
    log.write_text("a line")

    async def reopen() -> None:
        raise GrpcError(StatusCode.UNAVAILABLE, "busy")

    with pytest.raises(GrpcError, match="busy"):
        trio.run(rotate, log, "1", reopen, 5)
    assert [path.read_text() for path in tmp_path.iterdir()] == ["a line"]
