"""Replay files: a failing run as a scenario file that can be read, changed and run.

Such a file is the scenario's own file, followed by the plan of faults, the knobs and the seed. So
it keeps its docstring, comments and predicates. That of a scenario in YAML is YAML too, and
contains the manifests themselves, so that it can be run on another machine.
"""

import ast
import hashlib
import pickle
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from symtable import symtable
from typing import Any, Final

import attrs

import kactors.scenario
from kactors.cluster.custom_components import CustomProgram
from kactors.cluster.topology import Topology
from kactors.console.terminal_text import printable, without_controls
from kactors.interpreter.exports import exported_names
from kactors.scenario.build import build_id
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.loader import LoadedScenario, modules_beside
from kactors.scenario.places import ORIGINAL
from kactors.scenario.scenario import Scenario
from kactors.scenario.token import stable_repr
from kactors.search.job_files import split_selector
from kactors.search.user_code import Reference
lazy from kactors.images import load_images
lazy from kactors.scenario.yaml_format import NoYamlForm
lazy from kactors.scenario.yaml_format.files import Replay, ScenarioDocument, document_text
lazy from kactors.search.dask_workers import original_path

#: The marker that begins the last section of a replay file.
MARK: Final = "# -- as it was run "
#: The beginning of a replay file in Python for a scenario in YAML.
_LOADS_YAML: Final = """{about!r}

from pathlib import Path

from kactors.scenario import load_scenario

SCENARIO = load_scenario(Path({path!r}))"""


def replay_source(
    loaded: LoadedScenario, scenario: Scenario, seed: int, why: str = "", *, reference: bool = False
) -> str:
    """Return the text of a replay file.

    Args:
        loaded: the original file, which may be a replay file.
        scenario: the scenario, with its drawn or shrunk fault plan.
        why: the description of the failure.
        reference: whether the run was compared with that without faults.
    """
    before = loaded.scenario
    if loaded.description is None:
        original, _, earlier_end = loaded.source.partition(MARK)
        original = original.rstrip()
        if Reference.parse(str(loaded.path)).is_file:  # the source of a module is only its import
            original = _with_own_folder(original, split_selector(loaded.path)[0].resolve())
    elif text := _yaml_replay(loaded, scenario, seed, why, reference=reference):
        return text
    else:
        path = str(original_path(loaded.path.absolute()))
        original, earlier_end = _LOADS_YAML.format(about=loaded.about, path=path), ""
    changes = {
        field.name: getattr(scenario, field.name)
        for field in attrs.fields(Scenario)
        if (field.eq and getattr(scenario, field.name) != getattr(before, field.name))
        or field.name in {"faults", "topology"}
        or (field.name == "images" and scenario.image_paths)
        or f"\n    {field.name}=" in earlier_end  # that end is replaced
    }
    known = set(exported_names(kactors.scenario))  # other names are the file's own
    symbols = symtable(original, str(loaded.path), "exec")
    # The end must not import a name that the file has given to a class or a function of its own.
    shadowed = known & {child.get_name() for child in symbols.get_children()}
    defined = {*known, *symbols.get_identifiers()} - shadowed
    shown = {name: _field_source(name, value, before, defined) for name, value in changes.items()}
    known_objects = len(before.workload)
    if (
        "workload" in shown
        and not earlier_end
        and scenario.workload[:known_objects] == before.workload
    ):
        # An operator's definitions are megabytes long.
        shown["workload"] = f"SCENARIO.workload + {scenario.workload[known_objects:]!r}"
    if "programs" in shown and any(callable(one.program) for one in before.programs):
        shown["programs"] = f"[{', '.join(_program_sources(scenario.programs, before.programs))}]"
    if any(f"SCENARIO.{key}[" in shown[key] and f"\n    {key}=" in earlier_end for key in shown):
        # The new end refers to the values of the earlier one. Only its mark and its failure go.
        label = "\n\n\n# An earlier run. The end of this file replaces its seed and faults.\n"
        original += label + re.sub(r"\A(#.*\n)+", "", MARK + earlier_end).rstrip()
    names = sorted({name for text in shown.values() for name in names_in(text) if name in known})
    end = [
        MARK.ljust(79, "-"),
        _comment(why) + "import attrs  # noqa: E402 - this end is appended to a file",
        "",
        "from kactors.scenario import (  # noqa: E402",
        *(f"    {name}," for name in names),
        ")",
        "",
        f"BUILD = {build_id()!r}",
        *([f"IMAGES_DIGEST = {images_digest(scenario)!r}"] if scenario.images else ()),
        f"SEED = {seed}",
        *(["REFERENCE = True"] if reference or loaded.reference else []),
        "SCENARIO = attrs.evolve(",
        "    SCENARIO,",
        *(f"    {name}={text}," for name, text in shown.items()),
        ")",
    ]
    return "\n".join([original, "", "", *end, ""])


def check_importable(scenario: Scenario) -> None:
    """Refuse a scenario with a function or class that cannot be found by its name.

    Variants of a scenario come back from other processes, and are written to replay files.
    """
    try:
        pickle.dumps(scenario)
    except (pickle.PicklingError, AttributeError, TypeError) as problem:
        raise InvalidScenario(
            f"{scenario.name} cannot be passed between processes ({problem}): define its functions "
            "and classes at the top level of a file, and give arguments with functools.partial"
        ) from problem


def _yaml_replay(
    loaded: LoadedScenario, scenario: Scenario, seed: int, why: str, *, reference: bool
) -> str:
    """Return a replay file in YAML; empty if the run has parts that only Python can express."""
    digest = images_digest(scenario) if scenario.images else ""
    replay = Replay(seed, build_id(), digest, reference or loaded.reference)
    original = loaded.original or str(original_path(loaded.path))
    comments = f"{_comment(why)}{ORIGINAL}{without_controls(original)}\n"
    try:
        return comments + document_text(ScenarioDocument(scenario, loaded.about, replay))
    except NoYamlForm:
        return ""


def _comment(text: str) -> str:
    return "".join(f"# {printable(line)}".rstrip() + "\n" for line in text.splitlines())


def images_digest(scenario: Scenario) -> str:
    """Return a digest of the names and contents of a scenario's images.

    It does not depend on the paths or the compression of archives. Of a folder, only the size of
    its files counts.

    Raises:
        ImageError: the images cannot be read.
    """
    images = load_images(scenario.images)
    identities = sorted((image.names, image.digests[:1] or (str(image.size),)) for image in images)
    return f"sha256:{hashlib.sha256(repr(identities).encode()).hexdigest()}"


def _with_own_folder(source: str, path: Path) -> str:
    """Return a scenario's source so that it finds the modules and files beside it from anywhere."""
    sender = original_path(path)
    prelude = ""
    if next(modules_beside(path.parent), None) is not None:
        prelude += f"import sys\n\nsys.path.append({str(sender.parent)!r})\n"
    if "__file__" in source and "__file__ = " not in source:
        name = repr(str(sender))
        prelude += f"import os\n\nif os.path.exists({name}):\n    __file__ = {name}\n"
    if not prelude:
        return source
    first = next(
        statement
        for statement in ast.parse(source).body
        if not isinstance(statement, ast.Expr) and getattr(statement, "module", "") != "__future__"
    )
    lines = source.split("\n")
    lines.insert(first.lineno - 1, prelude)
    return "\n".join(lines)


def _program_sources(
    programs: Sequence[CustomProgram], known: Sequence[CustomProgram]
) -> Iterator[str]:
    """Yield the source code of each program, given the programs of ``SCENARIO``.

    A function is taken from ``SCENARIO``, because it can be an object without source code, such as
    a partial. It may be a copy from another process, so it is found by the program's name, which
    must still name the same function.
    """
    indexes = {one.name: index for index, one in enumerate(known)}
    for one in programs:
        replicas = (other.name for other in programs if other.program is one.program)
        index = next((indexes[name] for name in (one.name, *replicas) if name in indexes), None)
        if isinstance(one.program, str) or index is None:
            yield repr(one)
            continue
        changes = [
            f", {name}={value!r}"
            for name, value in attrs.asdict(one, recurse=False).items()
            if name != "program" and value != getattr(known[index], name)
        ]
        yield f"attrs.evolve(SCENARIO.programs[{index}]{''.join(changes)})"


def _field_source(name: str, value: Any, before: Scenario, defined: set[str]) -> str:
    """Return the source code of a field's value, with one fault on each line.

    An item whose ``repr`` needs more than the defined names is taken from ``SCENARIO``.
    """
    if isinstance(value, Topology):
        return _without_defaults(value)
    text = value.to_python() if hasattr(value, "to_python") else repr(value)
    if isinstance(value, tuple) and name != "workload" and not _is_source(text, defined):
        indexes = {stable_repr(item): index for index, item in enumerate(getattr(before, name))}
        items = [
            f"SCENARIO.{name}[{indexes[item]}]"
            if item in indexes and not _is_source(item, defined)
            else item
            for item in map(stable_repr, value)
        ]
        text = f"[{', '.join(items)}]"
    return text.replace("\n", "\n    ")


def _is_source(text: str, defined: set[str]) -> bool:
    try:
        return defined.issuperset(names_in(text))
    except SyntaxError:
        return False


def _without_defaults(value: Any) -> str:
    """Return the source code of a topology without default values."""
    if isinstance(value, tuple):
        items = ", ".join(map(_without_defaults, value))
        return f"({items},)" if len(value) == 1 else f"({items})"
    cls = type(value)
    if not attrs.has(cls):
        return repr(value)
    usual = cls()
    values = {field.name: getattr(value, field.name) for field in attrs.fields(cls)}
    arguments = [
        f"{name}={_without_defaults(value)}"
        for name, value in values.items()
        if value != getattr(usual, name)
    ]
    return f"{cls.__name__}({', '.join(arguments)})"


def names_in(source: str) -> Iterator[str]:
    """Yield the names in an expression, possibly repeated."""
    nodes = ast.walk(ast.parse(source, mode="eval"))
    return (node.id for node in nodes if isinstance(node, ast.Name))
