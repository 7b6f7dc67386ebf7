"""Follows the references between the applications of a cluster through a change."""

import json
import re
from collections import ChainMap
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

from kactors.api.redaction import Redactor
from kactors.api.releases import DEFAULT_RELEASE, minor_of
from kactors.console.plain_text import listed
from kactors.errors import KactorsError
from kactors.resilience.diagnosis.changes.neighbours import Neighbourhood, offered_objects
from kactors.resilience.inputs.intake import take_in
from kactors.resilience.inputs.program_settings import has_name
from kactors.resilience.inputs.reading import Reading, is_application
from kactors.resilience.inputs.release import Identity, Release
from kactors.resilience.inputs.resource_table import read_table
from kactors.resilience.report.masking import masked_errors
from kactors.resilience.report.places import text_of
from kactors.resilience.repository.application import Application, Deployed
from kactors.resilience.repository.renderings import Renderings
from kactors.resilience.terms import Diagnosis

_COMMENT: Final = re.compile(r"(?m)^\s*#.*")


class Peers:
    """The references between the applications of each cluster, before and after a change.

    Args:
        options: those of the command.

    Attributes:
        dangling: the references of each application that the change has broken.
        unread: why an application that may have such references cannot be checked.
        objects: the objects that the others offer after the change, as far as they were rendered.
    """

    def __init__(self, options: Mapping[str, Any], progress: Callable[[str], None]) -> None:
        self._options, self._progress = options, progress
        self._table = read_table(options["custom_resources"])
        self.dangling: dict[Application, tuple[Diagnosis, ...]] = {}
        self.unread: dict[Application, str] = {}
        self.objects: dict[Application, Mapping[Identity, set[str]]] = {}

    def follow(
        self,
        every: Sequence[Application],
        changed: Mapping[Application, Application | None],
        removed: Sequence[Application],
        news: Renderings,
        olds: Renderings,
    ) -> None:
        """Fill in the attributes.

        Args:
            every: all applications of the new version.
            changed: those that do not render as before, each with its old version.
            removed: those of the old version that are gone, or have left their cluster.
        """
        for cluster in filter(None, dict.fromkeys(a.destination for a in (*changed, *removed))):
            peers = [one for one in every if one.destination == cluster]
            edited = [one for one in peers if one in changed]
            after = self._releases_of({one.name: one for one in edited}, news)
            # One that cannot be read fails by itself, and may still have everything.
            if not peers or len(after) < len(edited):
                continue
            before = self._releases_of({a.name: old for a in edited if (old := changed[a])}, olds)
            gone = {old.name: old for old in removed if old.destination == cluster}
            before |= self._releases_of(gone, olds)
            self._follow_among(peers, Neighbourhood(before, after, [*after]), news)

    def _releases_of(
        self, named: Mapping[str, Application], renderings: Renderings
    ) -> dict[str, Release]:
        """Return the releases of those among some applications that can be read."""
        releases = {}
        for name, application in named.items():
            self._progress(f"rendering {name} of {renderings.tree.title}")
            with suppress(KactorsError):
                reading = renderings.of(application)
                releases[name] = self._release_of(reading)
        return releases

    def _follow_among(
        self, peers: Sequence[Application], changed: Neighbourhood, news: Renderings
    ) -> None:
        after = dict(changed.after)
        lost, wanted = changed.withdrawn_names, changed.wanted_names
        # Rendering all others would download every chart of the repository.
        for one in (one for one in peers if one.name not in after):
            if mentioned := _mentioned(lost | wanted, one):
                self._progress(f"looking for the references of {one.name}")
                try:
                    after[one.name] = self._release_of(news.of(one))
                except KactorsError as problem:
                    if names := listed(sorted(mentioned & lost)):
                        self.unread[one] = (
                            f"it may need {names}, which the change takes from another "
                            f"application, and it cannot be read: {problem}"
                        )
        neighbourhood = Neighbourhood(changed.before, after, changed.edited)
        offered = {name: offered_objects(release) for name, release in after.items()}
        for one in (one for one in peers if one.name in after):
            others = (objects for name, objects in offered.items() if name != one.name)
            self.objects[one] = ChainMap(*others)
            if diagnoses := neighbourhood.dangling_references(one.name):
                self.dangling[one] = diagnoses

    def _release_of(self, reading: Reading) -> Release:
        redactor = Redactor(*reading.source.objects)
        with masked_errors(redactor):
            return take_in(
                reading.source.objects,
                namespace=reading.namespace or "default",
                minor=minor_of(self._options["kubernetes"] or DEFAULT_RELEASE),
                is_chart=True,
                deployer=reading.options.deployer,
                table=self._table,
            ).release


def _mentioned(names: Collection[str], application: Application) -> set[str]:
    """Return the names that are in the files or in the deployer of an application."""
    source = application.source
    if not names or not isinstance(source, Deployed):
        return set()
    # The files of the deployers above also describe other applications.
    shared = {m.origin.file for m in (source.manifest, *source.context) if is_application(m.obj)}
    shared -= {application.origin.file} - {source.manifest.origin.file}
    texts = [text_of(file) for file in application.paths - shared]
    text = _COMMENT.sub("", "\n".join([*texts, json.dumps(source.manifest.obj, default=str)]))
    text = text.replace("\\n", " ")
    return {name for name in names if name in text and has_name(text, name)}
