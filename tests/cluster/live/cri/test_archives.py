"""Archives of images: whose images they have, and that pods wait for theirs alone."""

import io
import json
import tarfile
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pytest
import trio  # noqa: TID251 - archives are for real containers

from kactors.cluster.live.cri.images import ImageArchives, ImageTable, names_in, write_image
from kactors.cluster.live.cri.node_filesystem import CommandFailed
from kactors.node.errors import ImagePullError
from kactors.transport.grpc import GrpcError, StatusCode


def test_an_archive_says_its_images(tmp_path: Path) -> None:
    docker = tmp_path / "docker.tar"
    write_image(docker, ["web:1", "example.org/web:2"], {"page": b"hello"})
    assert names_in(docker) == {"docker.io/library/web:1", "example.org/web:2"}


def test_so_does_one_with_an_index(tmp_path: Path) -> None:
    text = json.dumps(
        {"manifests": [{"annotations": {"io.containerd.image.name": "docker.io/library/web:1"}}]}
    ).encode()
    with tarfile.open(tmp_path / "oci.tar", "w") as archive:
        entry = tarfile.TarInfo("index.json")
        entry.size = len(text)
        archive.addfile(entry, io.BytesIO(text))
    assert names_in(tmp_path / "oci.tar") == {"docker.io/library/web:1"}


@pytest.mark.parametrize("data", [b"", b"half an archive"])
def test_one_that_is_being_written_says_nothing(tmp_path: Path, data: bytes) -> None:
    (tmp_path / "new.tar").write_bytes(data)
    assert names_in(tmp_path / "new.tar") is None


class Filesystem:
    """A node that imports archives when it is let."""

    pid, base, archives = 0, "", "/images"

    def __init__(self, root: Path) -> None:
        self.root = root
        self.imported: list[str] = []
        self.let = trio.Event()

    def seen(self, path: str) -> Path:
        return self.root / path.removeprefix("/")

    async def run(self, *words: str) -> bytes:
        await self.let.wait()
        self.imported.append(Path(words[-1]).stem)
        return b""


class Client:
    """A runtime's."""

    socket = "/run/socket"


async def _wait(root: Path) -> None:
    (root / "images").mkdir()
    for name in ("big", "small"):
        write_image(root / f"images/{name}.tar", [f"{name}:1"], {"page": name.encode()})
    filesystem: Any = Filesystem(root)
    client: Any = Client()
    archives = ImageArchives(client, filesystem)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(archives.load, next(archives.new()))  # in the background
        nursery.start_soon(archives.have, "big:1")
        nursery.start_soon(archives.have, "small:1")
        nursery.start_soon(archives.have, "other:1")  # no archive has it, so nothing is awaited
        with trio.fail_after(180):
            while len(nursery.child_tasks) > 3:
                await trio.sleep(0.01)
        assert filesystem.imported == []
        filesystem.let.set()
    assert sorted(filesystem.imported) == ["big", "small"]  # each once
    assert not list(archives.new())
    assert not list(ImageArchives(client, filesystem).new())  # a kubelet that begins anew knows it
    write_image(root / "images/big.tar", ["big:1"], {"page": b"changed"})
    assert [archive.stem for archive in archives.new()] == ["big"]


def test_a_pod_waits_for_the_archive_with_its_image_alone(tmp_path: Path) -> None:
    trio.run(_wait, tmp_path)


def test_a_broken_archive_does_not_keep_other_images_away(tmp_path: Path) -> None:
    (tmp_path / "images").mkdir()
    (tmp_path / "images/broken.tar").write_bytes(b"half an archive")
    filesystem: Any = Filesystem(tmp_path)
    filesystem.run = AsyncMock(side_effect=CommandFailed("unexpected EOF"))
    client = AsyncMock(socket="/run/socket")
    table = ImageTable(client, ImageArchives(client, filesystem))
    trio.run(table.have, "web:1", "Always", ())
    client.call.side_effect = GrpcError(StatusCode.NOT_FOUND, "no such image")
    with pytest.raises(ImagePullError, match=r"no such image.*broken\.tar.*unexpected EOF"):
        trio.run(table.have, "other:1", "Always", ())
