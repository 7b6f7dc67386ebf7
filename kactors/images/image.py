"""An image whose files are on this machine, and the set of such images in a cluster."""

from collections.abc import Iterable, Iterator, Mapping

import attrs

from kactors.images.names import full_reference, without_tag
from kactors.images.stand_ins import StandIn


@attrs.frozen(kw_only=True)
class Image:
    """The root file system of an image and its configuration.

    Attributes:
        names: the names of the image; a name without a tag stands for all tags.
        root: the folder with its files; empty if containers see the programs of this machine.
        entrypoint, command: ``ENTRYPOINT`` and ``CMD`` of a Dockerfile.
        environment: the environment variables.
        directory: the working directory.
        user: ``USER`` of a Dockerfile: a name or number, optionally with ``:GROUP``.
        stop_signal: the signal that stops a container; SIGTERM if empty.
        volumes: the paths of ``VOLUME``, which are writable even if the root is read-only.
        digests: the digests by which the image can be named after ``@``.
        size: the number of bytes that a node pulls.
        port: the value of ``$(PORT)`` for commands of this machine, if the pod declares no port.
        stand_in: a stub class that answers in place of its containers, which then stay simulated.
        file_capabilities: the masks of the capabilities that executables require, by path.
        lease: keeps `root` in the cache of unpacked images for as long as this object exists.
    """

    names: tuple[str, ...] = attrs.field(converter=tuple[str, ...])
    root: str = attrs.field(converter=str)
    entrypoint: tuple[str, ...] = attrs.field(default=(), converter=tuple[str, ...])
    command: tuple[str, ...] = attrs.field(default=(), converter=tuple[str, ...])
    environment: Mapping[str, str] = attrs.field(factory=dict)
    directory: str = ""
    user: str = ""
    stop_signal: str = ""
    volumes: tuple[str, ...] = attrs.field(default=(), converter=tuple[str, ...])
    digests: tuple[str, ...] = attrs.field(default=(), converter=tuple[str, ...])
    size: int = 0
    port: int = 0
    stand_in: type[StandIn] | None = None
    file_capabilities: Mapping[str, int] = attrs.field(factory=dict)
    lease: object = attrs.field(default=None, eq=False, repr=False)


class Images:
    """The images whose containers are real programs; later ones replace earlier ones."""

    def __init__(self, images: Iterable[Image] = ()) -> None:
        self._images: list[Image] = []
        self._by_name: dict[str, Image] = {}
        self.add(images)

    def add(self, images: Iterable[Image]) -> None:
        """Add images, which replace earlier ones with the same names."""
        for image in images:
            self._images.append(image)
            self._by_name.update(dict.fromkeys(image.digests, image))
            for name in image.names:
                full = full_reference(name)
                self._by_name[without_tag(full) if name == without_tag(name) else full] = image

    def __iter__(self) -> Iterator[Image]:
        return iter(self._images)

    def __len__(self) -> int:
        return len(self._images)

    def find(self, reference: str) -> Image | None:
        """Return the image that a pod's spec names; None if there is none.

        A tag decides if the digest beside it is unknown: ``docker save`` drops the digest that an
        image had in its registry.
        """
        full = full_reference(reference)
        tagged, _, digest = full.partition("@")
        keys = (digest or reference, full, tagged, without_tag(full))
        return next((self._by_name[key] for key in keys if key in self._by_name), None)
