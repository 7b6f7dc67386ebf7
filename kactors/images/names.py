"""The names of images, normalised as Docker does."""

import re
from typing import Final

_IDENTIFIER: Final = re.compile(r"[0-9a-f]{64}")
_PART: Final = r"[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*"
_LABEL: Final = r"[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?"
_REFERENCE: Final = re.compile(
    rf"(?:{_LABEL}(?:\.{_LABEL})*|\[[a-fA-F0-9:]+\])(?::[0-9]+)?/{_PART}(?:/{_PART})*"
    r"(?::[0-9A-Za-z_][0-9A-Za-z_.-]{0,127})?"
    r"(?:@[A-Za-z][A-Za-z0-9]*(?:[-_+.][A-Za-z][A-Za-z0-9]*)*:[0-9a-fA-F]{32,})?"
)


def full_reference(image: str) -> str:
    """Return an image's name with its registry and tag, as a container runtime writes it.

    Source: github.com/distribution/reference normalize.go (splitDockerDomain), Apache 2.0.
    """
    registry, slash, rest = image.partition("/")
    is_host = {".", ":"} & {*registry} or registry == "localhost" or registry != registry.lower()
    if not slash or not is_host:
        registry, rest = "docker.io", image
    if registry in {"docker.io", "index.docker.io"}:
        registry, rest = "docker.io", rest if "/" in rest else f"library/{rest}"
    named = "@" in rest or ":" in rest.rpartition("/")[2]
    return f"{registry}/{rest}" + ("" if named else ":latest")


def invalid_reference(image: str) -> str:
    """Return the error for an invalid image name, in upstream's words; empty if it is valid.

    Source: github.com/distribution/reference (ParseNormalizedNamed), Apache 2.0.
    """
    if _IDENTIFIER.fullmatch(image):
        return f"invalid repository name ({image}), cannot specify 64-byte hexadecimal strings"
    reference = full_reference(image)
    name = reference.partition("/")[2].partition(":")[0]
    if name != name.lower():
        return f"invalid reference format: repository name ({name}) must be lowercase"
    return "" if _REFERENCE.fullmatch(reference) else "invalid reference format"


def without_tag(image: str) -> str:
    """Return an image name without tag and digest.

    Example:
        >>> without_tag("localhost:5000/web:1.2@sha256:ab")
        'localhost:5000/web'
    """
    name = image.partition("@")[0]
    folder, slash, last = name.rpartition("/")
    return f"{folder}{slash}{last.partition(':')[0]}"
