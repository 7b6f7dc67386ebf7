"""Reads the configuration of a scheduler from a file."""

from collections.abc import Callable, Sequence
from pathlib import Path

from kactors.errors import KactorsError
from kactors.scheduler.config import SchedulerConfig
from kactors.scheduler.config_documents import NONE_FOUND, configuration_in
from kactors.scheduler.config_warnings import as_kube_scheduler_runs, configuration_warnings
from kactors.wire.documents import MalformedDocument, read_documents


class BadConfig(KactorsError):
    """A file is not one valid ``KubeSchedulerConfiguration``."""


def read_config(
    file: Path | None, show_notes: Callable[[Sequence[str]], None]
) -> SchedulerConfig | None:
    """Read a ``KubeSchedulerConfiguration``; ``show_notes`` is told what is ignored.

    Raises:
        BadConfig: the file is invalid.
    """
    if file is None:
        return None
    try:
        found = configuration_in(document.value for document in read_documents(file.read_bytes()))
        if found is None:
            raise BadConfig(NONE_FOUND)
        config = as_kube_scheduler_runs(found)
    except MalformedDocument as problem:
        raise BadConfig(f"{file}:{problem.line}: {problem.problem}") from problem
    except KactorsError as problem:
        raise BadConfig(f"{file}: {problem}") from problem
    if notes := [*configuration_warnings(found)]:
        show_notes(notes)
    if config.extenders:
        urls = ", ".join(extender.url_prefix for extender in config.extenders)
        show_notes([f"the scheduler's extenders are not called: {urls}"])
    return config
