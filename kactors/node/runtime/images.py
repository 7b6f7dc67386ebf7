"""The images of a simulated node, with their sizes and the duration of pulls."""

from collections.abc import Callable, Container
from contextlib import suppress
from typing import Final

from kactors.api.objects import Object
from kactors.images.names import full_reference
from kactors.node.errors import ImagePullError, MalformedBehaviour
from kactors.node.runtime.behaviour import behaviour_of, parse_distribution, text_of
from kactors.runtime import Random, sleep

PULL_BYTES_PER_SECOND: Final = 50_000_000
#: One request to the registry: to compare a digest, or to hear that there is no such tag.
_REQUEST_SECONDS: Final = 0.2
_ZERO: Final = parse_distribution("0")


def image_bytes(image: str, random: Callable[..., Random]) -> int:
    """Return the size of an image, between 10 MB and 300 MB, derived from its name."""
    return 10_000_000 + random("image", image).below(290_000_000)


def _is_missing(image: str, tags: str) -> bool:
    """Return whether an image is missing from a registry with these tags; "" stands for any tag."""
    reference = full_reference(image)
    tag = reference.rpartition("/")[2].partition(":")[2]
    return bool(tags.strip()) and "@" not in reference and tag not in tags.replace(",", " ").split()


class ImageStore:
    """The images on a node.

    Args:
        random: returns the random stream for a key, from its beginning.
        note_bytes: called with the change of the disk usage in bytes.

    Attributes:
        images: their bytes, by name.
        known_size: returns the bytes of an image that really exists; None for any other.
        has_room: returns whether the disk takes this many further bytes.
    """

    def __init__(self, random: Callable[..., Random], note_bytes: Callable[[int], None]) -> None:
        self.images: dict[str, int] = {}
        self.known_size: Callable[[str], int | None] = lambda _: None
        self.has_room: Callable[[int], bool] = lambda _: True
        self.pulls = 0
        self._random = random
        self._note_bytes = note_bytes

    def keep(self, images: dict[str, int]) -> None:
        """Use this dictionary to store the images from now on."""
        self._note_bytes(sum(images.values()))
        self.images = images

    def remove_all_but(self, used: Container[str]) -> None:
        """Remove all images but ``used``."""
        for image in [image for image in self.images if image not in used]:
            self._note_bytes(-self.images.pop(image))

    def preload(self, pod: Object, container: Object) -> None:
        """Add the image of a container if pulling it takes no time and cannot fail."""
        image, name = container["image"], container["name"]
        if image in self.images:
            return
        with suppress(MalformedBehaviour):  # the pull reports it
            behaviour = behaviour_of(pod, name)
            is_free = behaviour.pull_seconds == behaviour.pull_failure == _ZERO
            if is_free and not _is_missing(image, text_of(pod, name, "image-tags")):
                self.images[image] = self._size_of(image)
                self._note_bytes(self.images[image])

    def _size_of(self, image: str) -> int:
        size = self.known_size(image)
        return image_bytes(image, self._random) if size is None else size

    async def pull(self, pod: Object, container: Object) -> None:
        """Pull the image of a container if necessary and permitted by its pull policy.

        Raises:
            ImagePullError: the image cannot be pulled.
        """
        image = container["image"]
        policy = container.get("imagePullPolicy") or "IfNotPresent"
        behaviour = behaviour_of(pod, container["name"])
        if image in self.images and policy != "Always":
            return
        if policy == "Never":
            raise ImagePullError(
                f'Container image "{image}" is not present with pull policy of Never'
            )
        self.pulls += 1
        if _is_missing(image, text_of(pod, container["name"], "image-tags")):
            await sleep(_REQUEST_SECONDS)
            name = full_reference(image)
            raise ImagePullError(
                f'rpc error: code = NotFound desc = failed to pull and unpack image "{name}": '
                f'failed to resolve reference "{name}": {name}: not found'
            )
        random = self._random("pull", image, self.pulls)
        size = self._size_of(image)
        if image in self.images:
            seconds = _REQUEST_SECONDS
        elif behaviour.pull_seconds is not None:
            seconds = behaviour.pull_seconds.draw(random)
        else:
            seconds = random.uniform(0.5, 1.5) + size / PULL_BYTES_PER_SECOND
        fails = random.chance(behaviour.pull_failure.draw(random))
        await sleep(min(seconds, 3600.0))
        if fails:
            raise ImagePullError(f'failed to pull and unpack image "{image}"')
        if image not in self.images:
            if not self.has_room(size):
                raise ImagePullError(
                    f'failed to pull and unpack image "{image}": no space left on device'
                )
            self._note_bytes(size)
        self.images[image] = size
