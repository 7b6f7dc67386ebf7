"""A user's own `Subject` as the source of a hunt and of its replay files."""

import os
import re
import sys
from collections.abc import Callable, Sequence
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import Any, Self

import attrs

from kactors.search.error_locations import with_callers
from kactors.search.plain_values import as_plain, from_plain_value
from kactors.search.replay_file import SavedFailure, SubjectSource, relative_to_here
from kactors.search.subject import Subject
from kactors.search.user_code import (
    CannotLoad,
    Reference,
    choose_name,
    import_from,
    load_module,
    subclass_of,
)


@attrs.frozen
class PythonSource(SubjectSource):
    """A subject that a class or a function creates.

    Attributes:
        make: the class or function, at the top level of a module or a script.
        faults: the names of the only faults to inject; empty for all.
        file, name: the file or module that it was loaded from, and its name there;
            empty if it was imported as usual.
    """

    kind = "python"

    make: Callable[[], Subject[Any, Any]]
    faults: tuple[str, ...] = ()
    file: str = ""
    name: str = ""

    @classmethod
    def in_file(cls, reference: str, faults: tuple[str, ...] = ()) -> Self:
        """Return the subject that a `Reference` names.

        Raises:
            CannotLoad: the file cannot be imported, or has no such subject.
        """
        parsed = Reference.parse(reference)
        module = load_module(parsed)
        noun = "SCENARIO, and no Subject with draw() and run()"
        name = choose_name(module, parsed, noun, subclass_of(Subject))
        make, label = getattr(module, name), Reference(parsed.place, name)
        try:
            subject = make()
        except (Exception, SystemExit) as problem:  # whatever a user's class raises
            raise CannotLoad(f"{label}() creates no subject: {with_callers(problem)}") from problem
        if not isinstance(subject, Subject):
            raise CannotLoad(
                f"{label} is not a subclass of kactors.testing.Subject: "
                "name a class that inherits from it"
            )
        return cls(make, faults, parsed.place, name)

    def job(self) -> tuple[Callable[..., Subject[Any, Any]], tuple[Any, ...]]:
        """Return the function that creates the subject, and its arguments."""
        if self.file:  # which workers on other machines are sent
            return _subject_in_file, (self.file, self.name, self.faults)
        return (_with_faults, (self.make, self.faults)) if self.faults else (self.make, ())

    def fields_of(self, schedule: Any) -> dict[str, Any]:
        """Return the name of the subject, and the schedule."""
        if isinstance(self.make, partial) or "<" in self.make.__qualname__:
            raise TypeError("its subject is not created by a class or function of a module")
        home = sys.modules[self.make.__module__]
        place = home.__spec__.name if home.__package__ and home.__spec__ else ""
        place = place or relative_to_here(getattr(home, "__file__", None) or home.__name__)
        return {"make": f"{place}:{self.make.__qualname__}", "schedule": as_plain(schedule, home)}

    @classmethod
    def from_saved(cls, saved: SavedFailure, scratch: Path) -> tuple[Self, Any]:
        """Import the subject, and return it with the schedule."""
        del scratch
        place, name = Reference.parse(saved.other_subject or saved.fields["make"])
        reference = Reference(place, name or Reference.parse(saved.fields["make"]).name)
        import_from(saved.directory)
        source = cls.in_file(reference.moved(saved.locate))
        home = import_module(source.make.__module__)
        return source, from_plain_value(saved.fields["schedule"], home)


def names_subject(path: Path) -> bool:
    """Return whether a path names a subject, and not a scenario.

    The code is only read, because no time limit is in force yet.
    """
    reference = Reference.parse(str(path))
    file = reference.file
    if file is None or file.suffix != ".py" or not os.access(file, os.R_OK):
        return False
    source = file.read_bytes()
    if reference.name:
        # A subject is made by a class or a function, and a scenario is a value.
        if re.search(rb"(?m)^(class|def) %b\b" % reference.name.encode(), source):
            return True
        return not re.search(rb"Scenario|SCENARIO|(from|import) .*scenario", source)
    has_subject = reference.is_file and re.search(rb"(?m)^class \w+\([^)]*Subject\b", source)
    return bool(has_subject) and not re.search(rb"\bSCENARIO\b", source)


def _subject_in_file(file: str, name: str, faults: Sequence[str]) -> Subject[Any, Any]:
    return _with_faults(getattr(load_module(Reference(file, name)), name), faults)


def _with_faults(make: Callable[[], Subject[Any, Any]], names: Sequence[str]) -> Subject[Any, Any]:
    return make().with_faults(names) if names else make()
