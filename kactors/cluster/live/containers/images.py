"""The commands that images stand for in a live cluster; `kactors.images.commands` has the file."""

from collections.abc import Mapping
from pathlib import Path

from kactors.cluster.live.errors import ImagesMalformed
from kactors.images.commands import ImageCommand as Image
from kactors.images.commands import read_commands
from kactors.images.errors import ImageError
from kactors.images.names import without_tag

__all__ = ["Image", "ImageTable", "without_tag"]


class ImageTable:
    """The images in a file, which is read again after each change."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._read_at: tuple[int, int] = (0, 0)
        self._images: Mapping[str, Image] = {}

    def find(self, image: str) -> Image | None:
        """Return the entry of an image; ``None`` if the file has none.

        Raises:
            ImagesMalformed: the file cannot be read.
        """
        images = self.read()
        tagged = image.partition("@")[0]
        return images.get(image) or images.get(tagged) or images.get(without_tag(image))

    def read(self) -> Mapping[str, Image]:
        """Return all images. Raises: `ImagesMalformed`."""
        try:
            stat = self.path.stat()
            state = (stat.st_mtime_ns, stat.st_size)
            if state != self._read_at:
                self._images = read_commands(self.path)
                self._read_at = state
        except ImageError as problem:
            raise ImagesMalformed(str(problem)) from problem
        except OSError as problem:
            raise ImagesMalformed(f"cannot read {self.path}: {problem}") from problem
        return self._images
