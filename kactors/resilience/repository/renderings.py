"""Renders each version of an application once, for all steps of the check of a repository."""

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from kactors.errors import KactorsError
from kactors.resilience.inputs.reading import Reading
from kactors.resilience.repository.application import Application
from kactors.resilience.repository.discovery import LEFT_OUT
from kactors.resilience.repository.revision import Tree


class Renderings:
    """The readings of the applications in one tree, and the errors that took their place.

    Args:
        options: those of the command.
        scratch: makes a folder that lasts as long as the readings are used.
    """

    def __init__(self, tree: Tree, options: Mapping[str, Any], scratch: Callable[[], Path]) -> None:
        self.tree, self._options, self._scratch = tree, options, scratch
        self._known: dict[Application, Reading | KactorsError] = {}

    def of(self, application: Application) -> Reading:
        """Return the reading of an application.

        Raises:
            KactorsError: it is malformed, or a part cannot be had.
        """
        if application not in self._known:
            try:
                with self.tree.entered():
                    reading = application.read(self._options, self._scratch)
                self._known[application] = reading
            except KactorsError as problem:
                self._known[application] = problem
        if isinstance(known := self._known[application], KactorsError):
            raise known
        return known

    def is_whole(self, application: Application) -> bool:
        """Return whether an application renders, and no part of it is left out."""
        try:
            return LEFT_OUT.isdisjoint(one.code for one in self.of(application).source.ignored)
        except KactorsError:
            return False
