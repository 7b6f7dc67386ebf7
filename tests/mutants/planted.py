"""Short ways to write a planted bug from a public tracker, and to look one up."""

from importlib import import_module
from pathlib import Path

from kactors.testing.mutants import Edit, Mutant, edited


def planted(
    number: int, name: str, source: str, invariant: str, *edits: Edit, notes: str = ""
) -> Mutant:
    """Return a mutant of the Raft core that consists of ``edits``."""
    return Mutant(
        name=name,
        number=number,
        source=source,
        invariant=invariant,
        apply=edited(*edits),
        notes=notes,
    )


def raft_mutant(name: str) -> Mutant:
    """Return a mutant of the Raft core, without loading those of etcd as `load_corpus` does."""
    paths = sorted(Path(__file__).parent.glob("raft_*.py"))
    modules = (import_module(f"{__package__}.{path.stem}") for path in paths)
    mutants = (mutant for module in modules for mutant in getattr(module, "MUTANTS", ()))
    return next(mutant for mutant in mutants if mutant.name == name)
