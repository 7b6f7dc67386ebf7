"""Generated changes of applications, each labelled as harmful or harmless.

An operator is a function named ``harmful_*`` or ``harmless_*``. It changes an application in place,
or leaves it alone if its label would not be certain there. The labels assume that the program
behaves as before, that Services have clients, that the cluster enforces NetworkPolicies and has
some spare room, and that nothing else in it has a mistyped name.
"""

import itertools
import json
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from random import Random  # noqa: TID251
from typing import Final

import attrs
import yaml

from benchmarks.gate import first_operators, second_operators
from benchmarks.gate.application import WORKLOADS, Application

Operator = Callable[[Application, Random], None]

APPLICATIONS: Final = Path(__file__).with_name("applications")
HALVES: Final = {
    "first": (first_operators,),
    "second": (second_operators,),
    "all": (first_operators, second_operators),
}


@attrs.frozen
class Change:
    """A pull request: the operator that made it, the file of the old release, and the new text."""

    operator: str
    old: Path
    text: str = attrs.field(repr=False)

    @property
    def harmful(self) -> bool:
        """Whether the gate ought to stop it."""
        return self.operator.startswith("harmful_")


def operators(half: str) -> dict[str, Operator]:
    """Return the operators of ``first``, ``second`` or ``all`` by their names."""
    return {
        name: function
        for module in HALVES[half]
        for name, function in vars(module).items()
        if name.startswith(("harmful_", "harmless_"))
    }


def manifests(*paths: Path) -> list[Path]:
    """Return the given files, and the YAML files in the given folders."""
    return [
        file
        for path in paths
        for file in (sorted(path.glob("*.y*ml")) if path.is_dir() else [path])
    ]


def generate(files: Sequence[Path], chosen: Mapping[str, Operator], seed: int) -> list[Change]:
    """Return each operator's change of each application that suits it.

    The operators take turns, so that the first few changes are a fair sample. A change does not
    depend on which other operators and applications are chosen, so it can be repeated alone.
    """
    documents = {file: _read(file) for file in files}
    rows = []
    for name in sorted(chosen, key=lambda name: _stream(seed, name).random()):
        order = sorted(files, key=lambda file: _stream(seed, name, file.stem, "turn").random())
        rows.append(
            [
                Change(name, file, text)
                for file in order
                if (text := _changed(documents[file], chosen[name], _stream(seed, name, file.stem)))
            ]
        )
    return [change for turn in itertools.zip_longest(*rows) for change in turn if change]


def _read(file: Path) -> str:
    """Return a file's objects as JSON, which has no anchors and is quickly parsed again."""
    try:
        objects = [document for document in yaml.safe_load_all(file.read_text()) if document]
    except yaml.YAMLError as error:
        raise ValueError(f"{file} is not YAML: {error}") from error
    if not all(isinstance(document, dict) and "kind" in document for document in objects):
        raise ValueError(f"{file} has a document that is not a Kubernetes object.")
    if not any(document["kind"] in WORKLOADS for document in objects):
        raise ValueError(f"{file} has no Deployment or StatefulSet to change.")
    return json.dumps(objects, default=str)


def _changed(original: str, operator: Operator, rng: Random) -> str | None:
    """Apply an operator to the first workload, in a random order, that suits it."""
    objects = json.loads(original)
    places = [at for at, document in enumerate(objects) if document["kind"] in WORKLOADS]
    for at in rng.sample(places, len(places)):
        copy = json.loads(original)
        application = Application(copy, copy[at])
        operator(application, rng)
        if application.objects != objects:
            return application.text()
    return None


def _stream(*key: object) -> Random:
    # Not a stream of kactors, so that all of its versions are given the same changes.
    return Random(" ".join(map(str, key)))  # noqa: S311
