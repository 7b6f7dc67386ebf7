"""Loads scenario files; errors name the responsible line.

A file is a Python module with a docstring and ``SCENARIO = Scenario(...)``; a replay file also has
``SEED``, and ``REFERENCE = True`` if its end is to be compared with that without faults. It may
define its own predicates, steps and manifests. Files in YAML are read by
`kactors.scenario.yaml_format`, which is imported only when one is met.
"""

import ast
import re
import sys
import traceback
import warnings
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from difflib import get_close_matches
from pathlib import Path
from types import ModuleType

import attrs

from kactors.errors import KactorsError, UntestedWarning
from kactors.evidence.notice import Notice
from kactors.faults.fault import Fault
from kactors.faults.plan import FaultPlan
from kactors.interpreter import classes
from kactors.runtime.user_modules import run_as_module
from kactors.scenario.earlier_spellings import translated
from kactors.scenario.errors import BrokenFile, InvalidScenario
from kactors.scenario.places import ORIGINAL, Definition, Places, collected_definitions
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.etcd_steps import EtcdStep
from kactors.scenario.script.steps import Step
from kactors.scenario.shipped import find_scenario
from kactors.scenario.targets import Targets
from kactors.search.error_locations import users_line
from kactors.search.job_files import YAML_SUFFIXES, split_selector, suffix_for
from kactors.search.user_code import Reference
from kactors.wire.documents import MalformedDocument, decoded
lazy from kactors import scenario
lazy from kactors.api.manifest_folders import is_hidden, warn_ignored
lazy from kactors.forks.forked_process import users_lines
lazy from kactors.scenario.yaml_format import is_scenario_file
lazy from kactors.scenario.yaml_format.files import (
    line_of,
    line_of_step,
    read_scenario,
    scenario_names,
)
lazy from kactors.scenario.zones import for_each_host, zones_of

_UNEXPECTED = re.compile(r"\b(\w+)\.__init__\(\) got an unexpected keyword argument '(\w+)'")
#: Older replay files have no REFERENCE, but name their failure in a comment.
_DIFFERS = re.compile(r"\n# (the end differs from that|The cluster did not end as it does) ")
#: The source for ``module:NAME``. Its replay files import the module, because a copy of it would
#: not be part of its package.
_IMPORTS = """import os
import sys

sys.path.insert(0, os.getcwd())
sys.path.append({folder!r})

from {module} import {name}
"""


@classes.frozen
class LoadedScenario:
    """A scenario with its file.

    Attributes:
        path: the file, followed by ``:NAME`` if it has several scenarios.
        source: the text of the file.
        seed: the seed in a replay file; None for other files.
        build: the build that wrote a replay file; empty for other files.
        images_digest: the digest of the images with which a replay file was written, if any.
        reference: whether runs are compared with those without faults, as the failure in a replay
            file was.
        description: the description in a YAML file; None for a Python file.
    """

    path: Path
    source: str
    scenario: Scenario
    seed: int | None
    build: str
    images_digest: str = ""
    reference: bool = False
    description: str | None = None

    @property
    def about(self) -> str:
        """The docstring of a Python file, or the description in a YAML file."""
        if self.description is not None:
            return self.description
        return ast.get_docstring(ast.parse(self.source)) or ""

    @property
    def original(self) -> str:
        """The scenario's file that a replay file in YAML names; empty if it names none."""
        named = re.search(f"^{ORIGINAL}(.+)", self.source, re.MULTILINE)
        return named[1].strip() if named and self.seed is not None else ""

    @property
    def summary(self) -> str:
        """The first line of `about`."""
        return self.about.partition("\n")[0]


def _is_yaml(path: Path, source: str = "") -> bool:
    return split_selector(path)[0].suffix.lower() in YAML_SUFFIXES or suffix_for(source) != ".py"


def find_files(paths: Iterable[Path]) -> list[Path]:
    """Return the scenario files in a list of paths; directories are searched.

    A YAML file with several scenarios gives one path for each, as ``FILE:NAME``.

    Raises:
        BrokenFile: a path does not exist, or a folder contains no scenarios.
    """
    files: list[Path] = []
    for path in paths:
        if path.is_dir():
            inside = sorted(filter(_holds_scenarios, path.iterdir()))
            if not inside:
                raise BrokenFile(
                    path,
                    0,
                    "this folder has no scenarios: give one with .py files, or with YAML files "
                    "of 'kind: Scenario'",
                )
            files += inside
        elif path.is_file():
            files.append(path)
        else:
            files.append(find_scenario(path))
    return [selected for file in files for selected in _each_scenario(file)]


def _holds_scenarios(file: Path) -> bool:
    """Return whether an entry of a folder has scenarios; warn if it may have, but is skipped."""
    if file.name.startswith("_") or file.is_dir() or not (file.suffix == ".py" or _is_yaml(file)):
        return False
    if file.is_file() and _is_yaml(file) and not is_scenario_file(file):
        return False
    if is_hidden(file) or not file.is_file():
        warn_ignored(file.parent, [f"not read, as it is hidden or not a regular file: {file}"])
        return False
    return True


def _each_scenario(file: Path) -> list[Path]:
    if not _is_yaml(file) or not file.is_file():
        return [file]
    names = scenario_names(file, _text_of_file(file))
    return [Path(f"{file}:{name}") for name in names] if names[1:] else [file]


def _text_of_file(file: Path) -> str:
    try:
        return decoded(file.read_bytes())
    except OSError as problem:
        raise BrokenFile(file, 0, f"{problem.strerror}: give a scenario file") from problem
    except MalformedDocument as problem:
        raise BrokenFile(file, problem.line, problem.problem) from problem


def _load_yaml(path: Path, images: Sequence[str], text: str | None) -> LoadedScenario:
    file, name = split_selector(path)
    source = _text_of_file(file) if text is None else text
    document = read_scenario(file, source, name)
    scenario = attrs.evolve(document.scenario, images=images) if images else document.scenario
    loaded = LoadedScenario(path, source, scenario, None, "", description=document.description)
    return attrs.evolve(loaded, **attrs.asdict(document.replay)) if document.replay else loaded


def load(path: Path, images: Sequence[str] = (), text: str | None = None) -> LoadedScenario:
    """Load a scenario file.

    Args:
        images: paths of images that replace those of the scenario.
        text: the text of the file, if it has not been written.

    Raises:
        BrokenFile: the file cannot be read, or contains no valid scenario.
    """
    with collected_notices() as notices, collected_definitions() as definitions:
        loaded = _load(path, images, text)
    python = None if loaded.description is not None else (split_selector(path)[0], loaded.source)
    if python is not None:
        scenario = loaded.scenario
        faults = scenario.faults if isinstance(scenario.faults, FaultPlan) else ()
        definitions += (Definition(part, python[0], None) for part in (*faults, *scenario.script))
    places = Places(_with_forms(definitions, loaded.scenario), python)
    with_origin = attrs.evolve(
        loaded.scenario,
        places=places,
        is_saved=bool(loaded.build),
        notices=tuple(dict.fromkeys((*loaded.scenario.notices, *notices))),
    )
    loaded = attrs.evolve(loaded, scenario=with_origin)
    if loaded.seed is not None:
        loaded = attrs.evolve(loaded, scenario=loaded.scenario.as_saved(loaded.seed))
    return loaded


@contextmanager
def collected_notices() -> Iterator[list[Notice]]:
    """Collect the notices of the enclosed code's Python warnings, and show its other warnings."""
    notices: list[Notice] = []
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always", UntestedWarning)
        yield notices
    for one in caught:
        own = [text for text in getattr(one.message, "args", ()) if isinstance(text, Notice)]
        notices += own
        if not own:
            warnings.showwarning(one.message, one.category, one.filename, one.lineno)


def load_scenario(path: str | Path) -> Scenario:
    """Return the scenario of a file in Python or YAML; ``FILE:NAME`` chooses one of several."""
    return load(Path(path)).scenario


def with_original_places(loaded: LoadedScenario) -> LoadedScenario:
    """Return a replay with the places in the user's files, for the parts that they still have."""
    path = Path(loaded.original)
    with suppress(KactorsError, OSError), warnings.catch_warnings(action="ignore"):
        if _is_yaml(path) and split_selector(path)[0].is_file():
            places = loaded.scenario.places.moved_to(load(path).scenario.places)
            return attrs.evolve(loaded, scenario=attrs.evolve(loaded.scenario, places=places))
    return loaded


def _with_forms(definitions: Iterable[Definition], scenario: Scenario) -> tuple[Definition, ...]:
    """Return definitions with the forms that their faults and steps have in a run."""
    targets, topology = Targets(scenario), scenario.topology
    hosts, nodes, masters = (
        zones_of(topology, names)
        for names in (scenario.hosts, topology.node_names, topology.master_names)
    )

    def forms_of(part: object) -> tuple[object, ...]:
        if isinstance(part, Fault):
            plan = targets.plan(FaultPlan((part,)))
            return (*plan, *plan.of_hosts(hosts))
        if isinstance(part, Step | EtcdStep):
            with suppress(InvalidScenario):  # which the run reports
                return tuple(for_each_host(targets.step(part), nodes, masters))
        return ()

    return tuple(attrs.evolve(one, forms=forms_of(one.part)) for one in definitions)


def _load(path: Path, images: Sequence[str], text: str | None) -> LoadedScenario:
    if _is_yaml(path):
        return _load_yaml(path, images, text)
    file, name = split_selector(path)
    reference = Reference.parse(str(path))
    if name and not reference.is_file and text is None:
        text = _IMPORTS.format(folder=str(Path.cwd()), module=reference.place, name=name)
        file = path
    source = _text_of_file(file) if text is None else text
    if _is_yaml(path, source):  # written with --out small.py
        return _load_yaml(path, images, text)
    try:
        source = translated(re.sub(r"\r\n?", "\n", source))
        code = compile(source, str(file), "exec")
    except SyntaxError as problem:
        hint = f" (column {problem.offset})" if problem.offset else ""  # the line may be a secret
        raise BrokenFile(file, problem.lineno or 0, f"{problem.msg}{hint}") from problem
    _allow_imports_from(file.resolve().parent)
    with located(path, source):
        module = run_as_module(f"kactors_scenario_{file.stem}", file, code)
    variable = _variable_of_scenario(module, file, name)
    declared: Scenario = getattr(module, variable)
    if variable != "SCENARIO":  # which the end of a replay file refers to
        source += f"\nSCENARIO = {variable}\n"
    seed = getattr(module, "SEED", None)
    if seed is not None and not isinstance(seed, int):
        raise BrokenFile(path, _line_of(source, "SEED"), f"SEED is {seed!r}: give a number")
    scenario = attrs.evolve(declared, images=images) if images else declared
    build, images_digest = (str(getattr(module, name, "")) for name in ("BUILD", "IMAGES_DIGEST"))
    # A scenario may use the name REFERENCE for something else.
    compared = getattr(module, "REFERENCE", None) is True or bool(build and _DIFFERS.search(source))
    return LoadedScenario(path, source, scenario, seed, build, images_digest, compared)


def _variable_of_scenario(module: ModuleType, file: Path, name: str) -> str:
    """Return the given name or else ``SCENARIO``, after a check that it holds a scenario."""
    name = name or "SCENARIO"
    declared = getattr(module, name, None)
    if not isinstance(declared, Scenario):
        have = f"there is no {name}" if declared is None else f"{name} is not a Scenario"
        raise BrokenFile(file, 0, f"{have}: end the file with {name} = Scenario(...)")
    return name


_scenario_folders: list[str] = []


def _allow_imports_from(folder: Path) -> None:
    """Let a scenario import the modules beside it, instead of equally named ones of earlier ones.

    The folder comes last in the path, so that a scenario ``redis.py`` still imports the library.
    """
    for earlier in _scenario_folders:
        if earlier == str(folder):
            return
        if earlier in sys.path:
            sys.path.remove(earlier)
        for name in list(modules_beside(Path(earlier))):
            while name:  # a package without __init__.py has no file, but holds on to its modules
                sys.modules.pop(name, None)
                name = name.rpartition(".")[0]
    _scenario_folders.clear()
    if str(folder) not in sys.path:
        _scenario_folders.append(str(folder))
        sys.path.append(str(folder))


def modules_beside(folder: Path) -> Iterator[str]:
    """Yield the names of the modules and packages that were imported from a folder."""
    for name, module in list(sys.modules.items()):
        # Only the module's own dictionary is asked, because some modules import on any access.
        file = getattr(module, "__dict__", {}).get("__file__")
        if isinstance(file, str) and folder.name in file:  # paths for all modules would be slow
            path = folder.joinpath(*name.split("."))
            if file in (f"{path}.py", str(path / "__init__.py")):
                yield name


@contextmanager
def located(path: Path, source: str) -> Iterator[None]:
    """Add the file and line to errors that a scenario causes in the context.

    Raises:
        BrokenFile: replaces any other exception.
    """
    try:
        yield
    except BrokenFile:
        raise
    except (Exception, SystemExit) as problem:  # the status of an exit would pass for a verdict
        file = split_selector(path)[0]
        line = _line_in(problem, file)
        literal = getattr(problem, "literal", "")
        step = problem.step if isinstance(problem, InvalidScenario) else None
        if _is_yaml(path, source):
            line = line_of(source, literal) if literal else 0
            if step is not None:
                line = line_of_step(path, source, step) or line
            raise BrokenFile(file, line, _remedy(problem)) from problem
        if step is not None:
            line = _line_of_step(source, step) or line
        if literal:
            line = _line_of(source, literal, after=line) or line
        remedy = _remedy(problem)
        # A predicate, for example, may be defined in a module that the file imports.
        if not line and (elsewhere := users_line(problem.__cause__ or problem)):
            remedy += f" (in {elsewhere})"
        raise BrokenFile(file, line, remedy) from problem


def _line_in(problem: BaseException, path: Path) -> int:
    """Return the last line of the file in the traceback of an exception or its cause; 0 if none."""
    cause: BaseException | None = problem
    while cause is not None:
        lines = [
            frame.lineno or 0
            for frame in traceback.extract_tb(cause.__traceback__)
            if frame.filename == str(path)
        ]
        lines += [line for file, line in users_lines(cause) if file == str(path)]  # in a fork
        if lines:
            return lines[-1]
        cause = cause.__cause__
    return 0


def _line_of(source: str, literal: str, *, after: int = 0) -> int:
    """Return the line of a text in a source file, beginning at a given line; 0 if there is none."""
    nodes = (node for node in ast.walk(ast.parse(source)) if _text_of(node) == literal)
    lines = (getattr(node, "lineno", 0) for node in nodes)
    return min((line for line in lines if line >= after), default=0)


def _line_of_step(source: str, index: int) -> int:
    """Return the line of a step, if the only script in a file lists its steps; otherwise 0."""
    nodes = ast.walk(ast.parse(source))
    match [node.value for node in nodes if isinstance(node, ast.keyword) and node.arg == "script"]:
        case [ast.Tuple(steps) | ast.List(steps)] if index < len(steps):
            unpacked = (step for step in steps[:index] if isinstance(step, ast.Starred))
            return next(unpacked, steps[index]).lineno
    return 0


def _text_of(node: ast.AST) -> str | None:
    if isinstance(node, ast.Constant):
        return node.value if isinstance(node.value, str) else None
    if isinstance(node, ast.keyword):
        return node.arg
    return node.id if isinstance(node, ast.Name) else None


def _remedy(problem: BaseException) -> str:
    """Return the error and its remedy, for the author of a scenario."""
    unexpected = _UNEXPECTED.search(str(problem))
    if isinstance(problem, TypeError) and unexpected is not None:
        kind, name = unexpected.groups()
        return f"{kind} has no field {name!r}: {_suggestion(kind, name)}"
    if isinstance(problem, KactorsError):
        return str(problem)
    if isinstance(problem, SystemExit):
        return "the file exits while it is loaded or run: remove that"
    if isinstance(problem, ImportError):
        return f"{problem}: import what kactors.scenario has, or install it"
    return f"{type(problem).__name__}: {problem}: correct this line"


def _suggestion(kind: str, name: str) -> str:
    cls = getattr(scenario, kind, None)
    known = list(attrs.fields_dict(cls)) if isinstance(cls, type) and attrs.has(cls) else []
    near = get_close_matches(name, known, n=1, cutoff=0.5)
    if near:
        return f"did you mean {near[0]!r}?"
    return f"it has {', '.join(known)}" if known else "remove it"
