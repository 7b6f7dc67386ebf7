"""The key of a live member's tokens does not follow from the seed of its world."""

from pathlib import Path

import pytest

from kactors.actors.live_world import LiveWorld
from kactors.etcd.auth.access import SECRET_BYTES
from kactors.etcd.server.config import MemberConfig
from kactors.etcd.server.member import EtcdMember
from kactors.runtime import fail_after, live, sleep
from kactors.storage.live_disk import LiveDisk
from kactors.transport.memory import MemoryHub


@pytest.mark.slow
@pytest.mark.live
def test_two_live_members_with_one_seed_draw_different_keys(tmp_path: Path) -> None:
    async def key_drawn_in(folder: Path) -> bytes:
        member = EtcdMember(MemberConfig(name="m1", initial=(("m1", "actor://m1/etcd"),)))
        with LiveDisk(folder) as disk, fail_after(120):
            async with LiveWorld(seed=1) as world:
                host = world.add_host("m1", lambda _: MemoryHub().transport("m1"), disk=disk)
                host.deploy(lambda: member, "etcd")
                while not member.leads:
                    await sleep(0.01)
                return member._drawn(SECRET_BYTES)

    assert live.run(key_drawn_in, tmp_path / "a") != live.run(key_drawn_in, tmp_path / "b")
