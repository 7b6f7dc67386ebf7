"""The files that hold a story and its real runs.

Traces keep the objects as they were, so that a change of the comparison needs no new recording.
"""

import gzip
import json
from pathlib import Path
from typing import Final, Self

import attrs
import click

from kactors.console.safe_output import replace_file
from tools.real_cluster.programs import KUBERNETES
from tools.stories.story import Story, Trace

RECORDINGS: Final = Path(__file__).with_name("recordings")
_SUFFIX: Final = ".json.gz"


@attrs.frozen
class Recording:
    """A story with its real runs. A generated one is named after its family and its seed."""

    name: str
    story: Story
    traces: list[Trace] = attrs.Factory(list)
    kubernetes: str = KUBERNETES

    @classmethod
    def read(cls, folder: Path, name: str) -> Self:
        """Read a recording from a folder."""
        file = folder / (name + _SUFFIX)
        try:
            return cls(name, **json.loads(gzip.decompress(file.read_bytes())))
        except FileNotFoundError:
            raise click.UsageError(f"{folder} has no story {name}: check --recordings") from None
        except (OSError, EOFError, ValueError, TypeError) as problem:
            raise click.UsageError(f"cannot read {file} ({problem}): record it again") from None

    def write(self, folder: Path) -> None:
        """Write the recording into a folder."""
        content = {"kubernetes": self.kubernetes, "story": self.story, "traces": self.traces}
        folder.mkdir(parents=True, exist_ok=True)
        data = gzip.compress(json.dumps(content).encode(), 6, mtime=0)
        replace_file(folder / (self.name + _SUFFIX), data)


def recorded_names(folder: Path) -> list[str]:
    """Return the names of the recordings in a folder."""
    return sorted(file.name.removesuffix(_SUFFIX) for file in folder.glob("*" + _SUFFIX))
