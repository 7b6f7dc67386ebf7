"""A planted bug with the subject that has found it, as the source of its replay files."""

import sys
from collections.abc import Callable
from copy import copy
from pathlib import Path
from typing import Any, Self

import attrs

from kactors.search import Subject
from kactors.search.plain_values import as_plain, from_plain_value
from kactors.search.replay_file import SavedFailure, SubjectSource
from kactors.search.user_code import import_from
from kactors.testing.mutants.corpus import load_corpus
from kactors.testing.mutants.mutant import MutantError


@attrs.frozen
class MutantSource(SubjectSource):
    """A mutant, by its name and the package of its corpus."""

    kind = "mutant"

    package: str
    name: str

    def job(self) -> tuple[Callable[..., Subject[Any, Any]], tuple[Any, ...]]:
        """Return the function that creates the subject, and its arguments."""
        return _mutated_subject, (self.package, self.name)

    def fields_of(self, schedule: Any) -> dict[str, Any]:
        """Return the names of the corpus and the mutant, and the schedule."""
        plain = as_plain(schedule, sys.modules[self.package])
        return {"corpus": self.package, "mutant": self.name, "schedule": plain}

    @classmethod
    def from_saved(cls, saved: SavedFailure, scratch: Path) -> tuple[Self, Any]:
        """Load the corpus, and return the mutant with the schedule."""
        del scratch
        if saved.other_subject:
            raise MutantError("the failure of a mutant has no other subject: leave out --subject")
        source = cls(saved.fields["corpus"], saved.fields["mutant"])
        import_from(saved.directory)
        load_corpus(source.package).named(source.name)
        return source, from_plain_value(saved.fields["schedule"], sys.modules[source.package])


def _mutated_subject(package: str, name: str) -> Subject[Any, Any]:
    """Return the subject that hunts a mutant, with the bug planted during each run."""
    corpus = load_corpus(package)
    mutant = corpus.named(name)
    subject = corpus.subject_for(mutant)

    def run(schedule: Any) -> Any:
        with mutant.apply():
            return subject.run(schedule)

    mutated = copy(subject)
    vars(mutated)["run"] = run  # past __setattr__, because the subject may be frozen
    return mutated
