"""Reads and writes scenario files in YAML, which hold one scenario in each document."""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache
from itertools import takewhile
from pathlib import Path
from typing import Any, Final, TypeAlias

import attrs

from kactors.api.objects import Object
from kactors.api.other_tools import other_tool_advice
from kactors.cluster.topology import Topology
from kactors.errors import KactorsError
from kactors.interpreter import classes
from kactors.scenario.errors import BrokenFile
from kactors.scenario.manifest_files import leaves_of
from kactors.scenario.places import ORIGINAL, Definition, note_definition
from kactors.scenario.scenario import Scenario
from kactors.scenario.yaml_format.records import Field, Record, in_yaml_terms
from kactors.scenario.yaml_format.values import (
    Choice,
    Count,
    Flag,
    Form,
    NoYamlForm,
    Place,
    Schema,
    Text,
    folded,
)
from kactors.scenario.yaml_format.vocabulary import record_of
from kactors.search.job_files import YAML_SUFFIXES, split_selector
from kactors.wire.documents import Document, MalformedDocument, decoded, read_documents
from kactors.wire.yaml_writer import yaml_text

API_VERSION: Final = "kactors.dev/v1"
KIND: Final = "Scenario"

#: An entry of ``workload`` such as ``app.yaml`` or ``{"path": "chart"}``, with the objects in it.
ManifestReference: TypeAlias = tuple[str | Mapping[str, Any], Sequence[Object]]

_HEADER: Final = re.compile(
    r"^[^\w\n]*+(apiVersion\W+kactors\.dev/v\w*+|kind\W+Scenario)[^\w\n#]*+(#.*)?$", re.MULTILINE
)


@classes.frozen
class Replay:
    """The run that a replay file repeats.

    Attributes:
        seed: the seed of the run.
        build: the build of kactors that wrote the file.
        images_digest: the digest of the run's images.
        reference: whether the run was compared with one without faults.
    """

    seed: int
    build: str = ""
    images_digest: str = ""
    reference: bool = False


@classes.frozen
class ScenarioDocument:
    """One document of a file: a scenario, its description and, in a replay file, the run."""

    scenario: Scenario
    description: str = ""
    replay: Replay | None = None


def is_scenario_file(path: Path) -> bool:
    """Return whether a path names scenarios in YAML or JSON, as opposed to manifests.

    The path may select one scenario of the file, as in ``events.yaml:drain``. A scenario with a
    syntax error counts too, so that its reader can report the error.
    """
    file, _ = split_selector(path)
    if file.suffix.lower() not in YAML_SUFFIXES or not file.is_file():
        return False
    try:
        text = decoded(file.read_bytes(), lenient=True)
    except OSError:
        return False
    if "kactors.dev/v" not in text and KIND not in text:
        return False
    try:
        return any(_claims_to_be_scenario(document.value) for document in read_documents(text))
    except MalformedDocument:
        return _HEADER.search(text) is not None


def _claims_to_be_scenario(value: Any) -> bool:
    if not isinstance(value, dict):
        return False
    # Other projects have a kind Scenario too.
    group = str(value.get("apiVersion", "")).partition("/")[0]
    return group == "kactors.dev" or (value.get("kind") == KIND and group in {"", "v1", "kactors"})


# -- reading -------------------------------------------------------------------------------------


@cache
def _document_form() -> Record:
    """Return the form of a whole document."""
    name, *others = _scenario_form().fields
    replay = record_of(Replay, seed=Count(signed=True), reference=Flag())
    fields = (
        Field("apiVersion", "apiVersion", Choice([API_VERSION]), True, description=API_VERSION),
        Field("kind", "kind", Choice([KIND]), True, description=KIND),
        attrs.evolve(name, required=False, description="its name; by default that of the file"),
        Field("description", "description", Text(), description="what the scenario tests"),
        *others,
        Field("replay", "replay", replay, description="the run that a replay file repeats"),
    )
    return Record("a scenario", _make_document, fields)


def _make_document(arguments: dict[str, Any], place: Place) -> ScenarioDocument:
    del arguments["apiVersion"], arguments["kind"]
    replay = arguments.pop("replay", None)
    comment = _leading_comment(place)
    if replay is not None:  # the further lines explain the failure, as the run will do again
        comment = comment.strip().partition("\n")[0]
    description = arguments.pop("description", None) or comment
    try:
        scenario = Scenario(**{**arguments, "name": _name_in(place)})
    except KactorsError as problem:
        raise _located(problem, place) from problem
    except (AttributeError, TypeError) as problem:  # the checks of behaviours look into objects
        raise (place / "workload").error(f"an object is malformed: {problem}") from problem
    return ScenarioDocument(scenario, description.strip(), replay)


def _leading_comment(place: Place) -> str:
    """Return the comment above a document, which describes it as a docstring does."""
    above = reversed(place.lines[: place.document.line - 1])
    comment = takewhile(lambda line: line.startswith("#") or not line.strip(), above)
    lines = []
    for line in comment:
        is_for_tools = "yaml-language-server" in line or line.startswith(ORIGINAL)
        if not is_for_tools:
            lines.append(line[1:].strip())
    return "\n".join(reversed(lines))


def _located(problem: Exception, place: Place) -> BrokenFile:
    """Return an error of the whole scenario at the fault, step or value that it concerns."""
    message = re.sub(r"^fault \d+, (.*), names ", r"\1 names ", str(problem))
    for built, inner in reversed(place.built):
        if attrs.has(type(built)) and message.startswith(printed := repr(built)):
            noun = "step" if inner.keys[0] == "script" else "fault"
            message, place = f"this {noun}{message.removeprefix(printed)}", inner
            break
    if literal := getattr(problem, "literal", ""):
        for keys, value in leaves_of(place.document.value):
            is_inside = keys[: len(place.keys)] == place.keys
            if is_inside and (value == literal or str(keys[-1]).rpartition("/")[2] == literal):
                place = attrs.evolve(place, keys=keys)
                break
    elif not place.keys:
        place /= in_yaml_terms(message).partition(" ")[0]
    return place.error(in_yaml_terms(message))


def _read_ahead(place: Place, key: str, form: Form) -> Any:
    """Return a field of a document that others need, in any spelling; None if it is not given."""
    for spelling, value in place.document.value.items():
        if folded(spelling) == key and value is not None:
            return form.read(value, place / spelling)
    return None


def _name_in(place: Place) -> str:
    return _read_ahead(place, "name", Text()) or place.file.stem.replace("_", "-")


def _places(file: Path, text: str) -> dict[str, Place]:
    """Return the document of each scenario by its name."""
    if advice := other_tool_advice(text):
        raise BrokenFile(file, 0, advice)
    try:
        documents = [document for document in read_documents(text) if document.value is not None]
    except MalformedDocument as problem:
        raise BrokenFile(file, problem.line, problem.problem) from problem
    header = f"begin it with 'apiVersion: {API_VERSION}' and 'kind: {KIND}'"
    places: dict[str, Place] = {}
    lines = text.removeprefix("\ufeff").splitlines()
    for document in documents or [Document(None)]:
        place = Place(file, lines, document)
        if not _claims_to_be_scenario(document.value):
            kind = document.value.get("kind") if isinstance(document.value, dict) else None
            if isinstance(kind, str) and kind.lower() != KIND.lower():
                raise place.error(
                    f"this is a {kind}, not a scenario: list manifests under 'workload' in a "
                    f"scenario, and {header}"
                )
            raise place.error(f"this is not a scenario: {header}")
        if (name := _name_in(place)) in places:
            raise place.error(f"two scenarios are named {name!r}: give each its own 'name'")
        places[name] = place
    return places


def scenario_names(file: Path, text: str) -> list[str]:
    """Return the names of the scenarios in a file. Raises `BrokenFile`."""
    return list(_places(file, text))


def read_scenario(file: Path, text: str, name: str = "") -> ScenarioDocument:
    """Return a scenario of a file.

    Args:
        name: the name of the scenario; may be empty if the file has only one.

    Raises:
        BrokenFile: the file is invalid, or does not have that scenario.
    """
    places = _places(file, text)
    if name not in places and (name or len(places) > 1):
        problem = f"has no scenario {name!r}" if name else f"has {len(places)} scenarios"
        choices = ", ".join(f"{file}:{other}" for other in places)
        raise BrokenFile(file, 0, f"this file {problem}: choose one of {choices}")
    place = places[name] if name else next(iter(places.values()))
    form = _document_form()
    topology = form.field_of("topology")
    assert topology is not None
    place.known["topology"] = _read_ahead(place, "topology", topology.form) or Topology()
    document: ScenarioDocument = form.read(place.document.value, place)
    for part, inner in place.built:
        note_definition(Definition(part, file, inner.line, place.document.lines, inner.keys))
    return document


def line_of(text: str, literal: str) -> int:
    """Return the first line of a file on which a value or key stands; 0 if there is none."""
    with suppress(MalformedDocument):
        for document in read_documents(text):
            for keys, value in leaves_of(document.value):
                if literal in (value, keys[-1]):
                    return document.lines.get(keys, document.line)
    return 0


def line_of_step(path: Path, text: str, index: int) -> int:
    """Return the line of a step of the scenario that a path selects; 0 if there is none."""
    file, name = split_selector(path)
    places = _places(file, text)
    place = places.get(name) or next(iter(places.values()))
    return place.document.lines.get(("script", index), 0)


# -- writing -------------------------------------------------------------------------------------


def scenarios_to_yaml(
    scenarios: Scenario | Iterable[Scenario],
    *,
    references: Sequence[ManifestReference] = (),
    descriptions: Mapping[str, str] | None = None,
) -> str:
    """Return the text of a file with one document for each scenario.

    Args:
        references: paths to write instead of the objects that they contain, such as
            ``[("app.yaml", manifests("app.yaml"))]``. They are written as given, so they must be
            absolute or relative to the new file. All other objects are written inline.
        descriptions: the description of each scenario, by its name.

    Raises:
        NoYamlForm: a scenario has Python functions or classes of its own.
    """
    listed = [scenarios] if isinstance(scenarios, Scenario) else scenarios
    texts = descriptions or {}
    documents = []
    for scenario in listed:
        document = ScenarioDocument(scenario, texts.get(scenario.name, ""))
        try:
            documents.append(document_text(document, references))
        except NoYamlForm as problem:
            raise NoYamlForm(
                f"{problem}: keep the scenario {scenario.name!r} in Python, or remove that part"
            ) from None
    return "---\n".join(documents)


def document_text(document: ScenarioDocument, references: Sequence[ManifestReference] = ()) -> str:
    """Return one document as YAML. Raises `NoYamlForm`."""
    scenario = document.scenario
    written: dict[str, Any] = {"apiVersion": API_VERSION, "kind": KIND, "name": scenario.name}
    if document.description:
        written["description"] = document.description
    if document.replay is not None:
        written["replay"] = record_of(Replay).write(document.replay)
    written |= _scenario_form().write(scenario)
    for key in ("workload", "setup"):
        if key in written:
            written[key] = list(_with_references(written[key], references))
    if "images" in written:
        parts = (image.rpartition("=") for image in written["images"])
        written["images"] = [f"{name}{sign}{Path(path).absolute()}" for name, sign, path in parts]
    return yaml_text(written, layout="readable")


@cache
def _scenario_form() -> Record:
    return record_of(
        Scenario,
        is_drawn=None,
        is_saved=None,
        replaced_zones=None,
        fault_groups=None,
        notices=None,
        places=None,
    )


def _with_references(
    objects: list[Object], references: Sequence[ManifestReference]
) -> Iterator[Any]:
    """Yield the objects, but a reference instead of each series of objects that it stands for."""
    index = 0
    while index < len(objects):
        entry: Any = objects[index]
        length = 1
        for path, contents in references:
            if contents and objects[index : index + len(contents)] == list(contents):
                entry, length = path if isinstance(path, str) else dict(path), len(contents)
                break
        yield entry
        index += length


def json_schema() -> str:
    """Return the JSON Schema of a scenario file for editors, with one line for each definition."""
    definitions: dict[str, Schema] = {}
    form = _document_form()
    root = {
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "A scenario of kactors",
        **form.mapping_schema(form.properties(definitions)),
        "required": ["apiVersion", "kind"],
    }
    lines = (f'"{name}": {json.dumps(schema)}' for name, schema in sorted(definitions.items()))
    return json.dumps(root)[:-1] + ', "definitions": {\n' + ",\n".join(lines) + "\n}}\n"
