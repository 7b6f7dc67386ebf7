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
