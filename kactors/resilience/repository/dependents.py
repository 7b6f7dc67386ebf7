"""Finds the applications that need what a change takes from others in their cluster."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

import attrs

from kactors.api.redaction import Redactor
from kactors.api.releases import DEFAULT_RELEASE, minor_of
from kactors.errors import KactorsError
from kactors.plain_text import listed
from kactors.resilience.command import scratch_folders
from kactors.resilience.diagnosis.changes.neighbours import (
    dangling_references,
    offered_objects,
    withdrawn_offers,
)
from kactors.resilience.inputs.intake import take_in
from kactors.resilience.inputs.program_settings import has_name
from kactors.resilience.inputs.reading import Reading
from kactors.resilience.inputs.release import Identity, Release
from kactors.resilience.inputs.resource_table import read_table
from kactors.resilience.report.masking import learn, masked_errors
from kactors.resilience.report.places import text_of
from kactors.resilience.repository.application import Application
from kactors.resilience.terms import Diagnosis


class Dependents:
    """Collects the releases that a change touches, and then finds those that suffer from it.

    Args:
        options: those of the command.
    """

    def __init__(self, options: Mapping[str, Any]) -> None:
        self._options = options
        self._olds: dict[Application, Release] = {}
        self._news: dict[Application, Release] = {}

    def add_old(self, application: Application, reading: Reading, name: str) -> None:
        """Note the old version of a changed or removed application, under its present name."""
        self._add(self._olds, attrs.evolve(application, name=name), reading)

    def add_new(self, application: Application, reading: Reading) -> None:
        """Note the new version of an application that has changed or is added."""
        self._add(self._news, application, reading)

    def objects_beside(self, application: Application) -> frozenset[Identity]:
        """Return the objects that the other new versions in an application's cluster offer."""
        return frozenset(
            identity
            for one, release in self._news.items()
            if one is not application and one.destination == application.destination
            for identity in offered_objects(release)
        )

    def _add(self, side: dict[Application, Release], one: Application, reading: Reading) -> None:
        if one.destination:
            with suppress(KactorsError):  # the check of the application reports it
                side[one] = self._release_of(reading)

    def _release_of(self, reading: Reading) -> Release:
        redactor = Redactor()
        learn(redactor, reading.source.objects)
        with masked_errors(redactor):
            return take_in(
                reading.source.objects,
                namespace=reading.namespace or "default",
                minor=minor_of(self._options["kubernetes"] or DEFAULT_RELEASE),
                is_chart=True,
                deployer=reading.options.deployer,
                table=read_table(self._options["custom_resources"]),
            ).release

    def find(
        self,
        applications: Sequence[Application],
        changed: Sequence[Application],
        progress: Callable[[str], None],
    ) -> Iterator[tuple[Application, list[Diagnosis] | str]]:
        """Yield each application with dangling references, or with why these are unknown.

        Args:
            applications: all of the new version, whose tree has to be the working directory.
            changed: those among them that may have taken over objects.
        """
        for destination in dict.fromkeys(old.destination for old in self._olds):
            peers = [one for one in applications if one.destination == destination]
            # One that cannot be read fails by itself, and may still have everything.
            if all(one in self._news for one in peers if one in changed):
                yield from self._find_among(peers, destination, progress)

    def _find_among(
        self, peers: Sequence[Application], destination: object, progress: Callable[[str], None]
    ) -> Iterator[tuple[Application, list[Diagnosis] | str]]:
        before = {old.name: r for old, r in self._olds.items() if old.destination == destination}
        after = {one.name: self._news[one] for one in peers if one in self._news}
        names = sorted({offer.target[2] for offer in withdrawn_offers(before, after)})
        # Rendering all others would download every chart of the repository.
        for one in (one for one in peers if names and one.name not in after):
            text = "\n".join(map(text_of, one.paths))
            if mentioned := [name for name in names if has_name(text, name)]:
                progress(f"looking for the references of {one.name}")
                try:
                    with scratch_folders() as scratch:
                        after[one.name] = self._release_of(one.read(self._options, scratch))
                except KactorsError as problem:
                    reason = f"it may need {listed(mentioned)}, which the change takes from another"
                    yield one, f"{reason} application, and it cannot be read: {problem}"
        withdrawn = withdrawn_offers(before, after)
        for one in (one for one in peers if one.name in after):
            of_others = {o: p for o, p in withdrawn.items() if p.application != one.name}
            if diagnoses := dangling_references(after[one.name], of_others):
                yield one, diagnoses
