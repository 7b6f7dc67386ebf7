"""Plays groups of stories on real control planes, each of which has namespaces of its own."""

import json
import math
import os
import shutil
import subprocess
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import attrs
import click

from kactors.console.safe_output import replace_file
from tools.real_cluster.namespaces import isolated_arguments, isolated_command
from tools.real_cluster.programs import KUBERNETES, Programs
from tools.stories.player import play
from tools.stories.progress import Progress
from tools.stories.real import RealControlPlane
from tools.stories.story import Story, Trace, outages_of


def groups_of(stories: Mapping[str, Story], size: int) -> Iterator[dict[str, Story]]:
    """Divide stories into groups that can share a control plane, those with outages first."""
    alike = defaultdict[Any, list[str]](list)
    for name, story in stories.items():
        alike[outages_of(story)].append(name)
    for _, names in sorted(alike.items(), reverse=True):
        count = math.ceil(len(names) / size)
        for first in range(count):
            yield {name: stories[name] for name in names[first::count]}


class _Run(ExitStack):
    """The process that plays one group. Without stories, it fetches the API's schema."""

    def __init__(self, programs: Programs, stories: Mapping[str, Story]) -> None:
        super().__init__()
        self.names = list(stories)
        self._work = work = Path(tempfile.mkdtemp(prefix="stories-"))
        self.callback(shutil.rmtree, work, ignore_errors=True)
        (work / "stories").write_text(json.dumps(list(stories.values())))
        command = isolated_command(__name__, programs.folder, work)
        with (work / "steps").open("w") as steps, (work / "errors").open("w") as errors:
            # It has its own session, because Ctrl-C is for the caller.
            self.process = subprocess.Popen(
                command, stdout=steps, stderr=errors, start_new_session=True
            )
        self.callback(self.process.wait)
        self.callback(self.process.kill)

    @property
    def step(self) -> int:
        return (self._work / "steps").read_text().count("\n")

    def result(self) -> Any:
        if self.process.wait():
            errors = (self._work / "errors").read_text()[-2000:]
            raise click.ClickException(f"a real control plane has failed:\n{errors}")
        return json.loads((self._work / "result").read_bytes())


@attrs.frozen
class Sandboxes:
    """Runs real control planes.

    Attributes:
        group_size: how many stories share one. Its start is costly, but so is each pair of a
            DaemonSet and a node.
        jobs: how many run at once. Each one waits for about half of its time.
    """

    programs: Programs
    group_size: int
    jobs: int

    def schema(self) -> Any:
        """Return the API server's OpenAPI definitions, which are kept beside the programs.

        Unlike those of kactors, they have enumerations, and only the fields of this release.
        """
        file = self.programs.folder / f"definitions-{KUBERNETES}.json"
        if not file.exists():
            click.echo("Fetching the schema from a real API server.", err=True)
            with _Run(self.programs, {}) as run:
                replace_file(file, json.dumps(run.result()["definitions"]))
        return json.loads(file.read_bytes())

    def play(
        self,
        stories: Mapping[str, Story],
        keep: Callable[[str, Trace], None],
        chores: Iterable[Callable[[], object]] = (),
    ) -> None:
        """Play stories, and pass on each name and trace as soon as its group has finished.

        Args:
            chores: short functions to call instead of sleeping, as far as there is time.
        """
        undone = iter(chores)
        waiting = list(groups_of(stories, self.group_size))
        running: list[_Run] = []
        failure = None
        progress = Progress("Played on a real control plane", len(stories))
        with ExitStack() as stack:
            while waiting or running:
                while waiting and len(running) < self.jobs:
                    running.append(stack.enter_context(_Run(self.programs, waiting.pop(0))))
                next(undone, lambda: time.sleep(0.5))()
                progress.advance(0, f"; groups are at the steps {[run.step for run in running]}")
                for run in [run for run in running if run.process.poll() is not None]:
                    running.remove(run)
                    try:
                        for name, trace in zip(run.names, run.result(), strict=True):
                            keep(name, trace)
                        progress.advance(len(run.names))
                    except click.ClickException as problem:
                        failure = problem  # the other groups may still finish
                    run.close()
        if failure:
            raise failure


def _play_inside(programs: Path, work: Path) -> None:
    plane = RealControlPlane(Programs(programs), work)
    if stories := json.loads((work / "stories").read_bytes()):
        (work / "result").write_text(json.dumps(play(plane, stories)))
    else:
        (work / "result").write_bytes(plane.wait_for("/openapi/v2"))
    plane.close()
    os._exit(0)  # without waiting for threads


if __name__ == "__main__":
    _play_inside(*map(Path, isolated_arguments()))
