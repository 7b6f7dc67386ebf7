"""A store by the name of its file, as the source of a hunt and of its replay files."""

import json
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Self

import attrs

from kactors.faults.names import choose_faults
from kactors.faults.vocabulary import VOCABULARY
from kactors.search.replay_file import Explanation, SavedFailure, SubjectSource, relative_to_here
from kactors.search.user_code import Reference, import_from
from kactors.testing.stores.calibration import measure
from kactors.testing.stores.ready_made import READY_MADE
from kactors.testing.stores.report import failure_lines, log_lines
from kactors.testing.stores.run import StoreOutcome, StoreSubject
from kactors.testing.stores.schedule import Measurements, Schedule, check_faults
from kactors.testing.stores.store import Store, StoreError, load_store


@attrs.frozen
class StoreSource(SubjectSource):
    """The store under test.

    Attributes:
        name: its Python file, or the name of a ready-made one.
        faults, operations: replace those of the store, unless they are empty.
        accepted: as in `Schedule`.
        measurements: those to which schedules are scaled; a replay needs none.
    """

    kind = "store"
    shrinking_runs = 60

    name: str
    faults: tuple[str, ...] = ()
    operations: tuple[str, ...] = ()
    accepted: tuple[str, ...] = ()
    measurements: Measurements | None = None

    def job(self) -> tuple[Callable[..., StoreSubject], tuple[Any, ...]]:
        """Return the function that creates the subject, and its arguments."""
        arguments = (self.name, self.faults, self.operations, self.accepted, self.measurements)
        return named_subject, arguments

    def measured(self) -> Self:
        """Return a source whose schedules fit the times that the store needs.

        Raises:
            StoreError: the store accepts no write or lacks the members for a fault, or the client
                has a mistake.
        """
        store = named_subject(self.name, self.faults, self.operations).store
        check_faults(store)
        return attrs.evolve(self, measurements=measure(store))

    def modules(self) -> tuple[str, ...]:
        """Return the modules that the workers need."""
        return (__name__,)

    def fields_of(self, schedule: Schedule) -> dict[str, Any]:
        """Return the name of the store, and the fields of the schedule."""
        name = (
            self.name
            if self.name in READY_MADE
            else Reference.parse(self.name).moved(relative_to_here)
        )
        return {"store": name, **json.loads(schedule.to_json())}

    @classmethod
    def from_saved(cls, saved: SavedFailure, scratch: Path) -> tuple[Self, Schedule]:
        """Return the store and the schedule of a replay file."""
        del scratch
        schedule = Schedule.from_json(json.dumps(saved.fields))
        name = saved.other_subject or saved.fields.get("store") or _name_in(saved.path)
        if name not in READY_MADE:
            import_from(saved.directory)
            name = Reference.parse(name).moved(saved.locate)
        return cls(name), schedule

    def explain(self, schedule: Schedule, outcome: StoreOutcome) -> Explanation:
        """Return the violation with its faults, and the last lines of each member."""
        lines = ["No promise was broken."]
        if outcome.violation:
            first, *_ = outcome.new_findings or outcome.findings
            lines = [first, *failure_lines(outcome), *log_lines(outcome)]
        del schedule  # the outcome has it
        return Explanation("\n".join(lines), logs=outcome.logs)


def _name_in(path: Path) -> str:
    """Return the store of a replay file that lacks it, from the file's name ``STORE_SEED.json``."""
    stem = path.stem.rpartition("_")[0]
    if stem in READY_MADE:
        return stem
    if not Path(f"{stem}.py").is_file():
        raise StoreError("this file does not name its store: give it with --subject STORE")
    return f"{stem}.py"


def named_subject(
    name: str,
    faults: Sequence[str] = (),
    operations: Sequence[str] = (),
    accepted: Sequence[str] = (),
    measurements: Measurements | None = None,
) -> StoreSubject:
    """Return the subject for a store's name, with other faults or operations if they are given.

    Raises:
        StoreError: the store does not exist, or its description is invalid.
        UnknownFault: stores have no fault of one of the names.
    """
    whole = _find(name)
    chosen = choose_faults(faults, VOCABULARY, "a store")
    narrowed = attrs.evolve(
        whole, faults=chosen or whole.faults, operations=operations or whole.operations
    )
    return StoreSubject(narrowed, Path(Reference.parse(name).place).stem, accepted, measurements)


def _find(name: str) -> Store:
    if name in READY_MADE:
        return READY_MADE[name]
    if not Reference.parse(name).name and not Path(name).is_file():
        raise StoreError(f"there is no file {name!r}: give one, or {', '.join(READY_MADE)}")
    return load_store(name)
