"""The commands that images stand for, from a YAML file.

```yaml
images:
  example.org/web:                      # any tag; with a tag, that one alone
    command: [python3, -m, http.server, $(PORT), --bind, $(HOST)]
    port: 8080                          # if the pod declares none
    environment: {LANG: C.UTF-8}
    directory: ./site                   # where it runs; by default its own directory
```

A pod's ``command`` and ``args`` take the place of the image's, as they do elsewhere.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.images.errors import ImageError
from kactors.wire.documents import MalformedDocument, read_documents

_FIELDS: Final = ("command", "args", "port", "environment", "directory")
_PORTS: Final = range(1, 65_536)


@attrs.frozen
class ImageCommand:
    """The command that an image stands for.

    Attributes:
        command: the program and its first arguments.
        args: further arguments, which a pod may replace.
        port: at which it listens, if the pod does not say; 0 for none.
        environment: variables, which a pod may replace.
        directory: the working directory; empty for a separate one.
    """

    command: tuple[str, ...] = ()
    args: tuple[str, ...] = ()
    port: int = 0
    environment: Mapping[str, str] = attrs.field(factory=dict)
    directory: str = ""


def read_commands(path: Path) -> Mapping[str, ImageCommand]:
    """Return the entries of a file by the names of their images. Raises: `ImageError`."""
    try:
        documents = [document.value for document in read_documents(path.read_bytes())]
    except (OSError, MalformedDocument) as problem:
        raise ImageError(f"cannot read {path}: {problem}") from problem
    if any(documents[1:]):
        raise _malformed_error(path, "", "all its images in a single YAML document")
    images = documents[0].get("images") if documents and isinstance(documents[0], dict) else None
    if not isinstance(images, dict):
        raise _malformed_error(path, "", "a table 'images', with an image's name before each entry")
    return {
        str(name): _parse_image_command(path, str(name), settings)
        for name, settings in images.items()
    }


def _parse_image_command(path: Path, name: str, settings: Any) -> ImageCommand:
    if not isinstance(settings, dict):
        raise _malformed_error(path, name, "a table with at least 'command'")
    if unknown := [str(key) for key in settings if key not in _FIELDS]:
        raise _malformed_error(path, name, f"{', '.join(_FIELDS)}, and not {', '.join(unknown)}")
    command, args = (settings.get(key) or [] for key in ("command", "args"))
    for key, words in (("command", command), ("args", args)):
        if not isinstance(words, list) or any(isinstance(word, dict | list) for word in words):
            raise _malformed_error(
                path, name, f"'{key}' as a list of words, such as [python3, app.py]"
            )
    port = settings.get("port") or 0
    if port and (not isinstance(port, int) or port not in _PORTS):
        raise _malformed_error(path, name, "'port' as a number from 1 to 65535")
    environment = settings.get("environment") or {}
    if not isinstance(environment, dict):
        raise _malformed_error(path, name, "'environment' as a table of variables")
    directory = settings.get("directory") or ""
    return ImageCommand(
        tuple(map(_text, command)),
        tuple(map(_text, args)),
        port,
        {str(key): _text(value) for key, value in environment.items()},
        str((path.parent / str(directory)).resolve()) if directory else "",
    )


def _text(value: object) -> str:
    """Return a scalar in YAML's spelling, not in Python's; null is empty."""
    if value is None:
        return ""
    return str(value).lower() if isinstance(value, bool) else str(value)


def _malformed_error(path: Path, image: str, wanted: str) -> ImageError:
    subject = f"image {image!r} of {path}" if image else str(path)
    return ImageError(f"{subject} is malformed: it needs {wanted}")
