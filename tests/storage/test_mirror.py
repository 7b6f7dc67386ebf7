"""Real files that are kept on a simulated disk."""

from kactors.storage.medium import Content
from kactors.storage.mirror import Mirror
from kactors.storage.sim_disk import SimDisk


def test_a_file_that_is_kept_again_has_only_its_new_content_after_a_crash() -> None:
    disk = SimDisk()
    mirror = Mirror(disk, lambda: 0)
    mirror.change(added="/settings", content=Content())

    mirror.keep("/settings", b"a long first version")
    mirror.keep("/settings", b"short")
    disk.crash()

    assert mirror.file("/settings").cache == b"short"


def test_a_file_with_two_names_takes_its_space_once_and_is_synced_with_the_remaining_one() -> None:
    disk, content = SimDisk(), Content()
    disk.faults.loses_all_unsynced = True
    mirror = Mirror(disk, lambda: 0)
    mirror.change(added="/temporary", content=content)
    mirror.write(content, 0, b"data")
    mirror.change(added="/final", content=content)
    used_bytes = disk.used_bytes

    mirror.change(removed="/temporary")
    mirror.sync(content, None)
    disk.crash()

    assert (used_bytes, mirror.has("/final")) == (4, True)
