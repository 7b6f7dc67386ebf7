"""Keeps a command from writing a result over one of its inputs, or over another result."""

import os
import re
import shlex
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import click

from kactors.cli.common.output import why_unwritable
from kactors.console.safe_output import OutputFile
from kactors.console.search_options import AcceptFile
from kactors.search.job_files import YAML_SUFFIXES, split_selector
from kactors.search.user_code import Reference
lazy from kactors.api.manifest_folders import is_manifest
lazy from kactors.scenario.yaml_format.files import is_scenario_file
lazy from kactors.wire.documents import MalformedDocument, read_documents

#: The options whose results are scenarios, which may lie among the inputs from an earlier call.
_WRITE_SCENARIOS: Final = ("--out", "--write-events")
#: The files of a tested folder that are read although they need not look like manifests.
_SOURCES: Final = (".yaml", ".yml", ".tpl", ".schema.json")


def refuse_replaced_inputs(context: click.Context) -> None:
    """End a command that would write a result over its input, or over another result.

    Raises:
        UsageError: an output option names such a file.
    """
    inputs: list[tuple[click.Parameter, Any]] = []
    outputs: dict[str, Path] = {}
    for parameter in context.command.params:
        value = context.params.get(parameter.name or "")
        is_writable = getattr(parameter.type, "writable", False)
        if isinstance(value, OutputFile):
            outputs[parameter.opts[-1]] = Path(value.name)
        elif value and (is_writable or parameter.name in {"out", "resume"}):
            outputs[parameter.opts[-1]] = Path(value)
        elif value and not isinstance(parameter.type, click.Choice):
            inputs.append((parameter, value))
    written: dict[Path, str] = {}
    for option, path in outputs.items():
        if why_unwritable(path) or (path.exists() and not path.is_file()):  # nothing is replaced
            continue
        # A journal is only appended to, and refuses other files by itself.
        if path.exists() and option != "--resume" and (use := _use_of(path, option, inputs)):
            problem = f"{option} would replace {path}, which {use}"
        elif (earlier := written.setdefault(path.resolve(), option)) != option:
            problem = f"{earlier} and {option} would both write {path}"
        else:
            continue
        raise click.UsageError(f"{problem}: give another file.", context)


def _use_of(path: Path, option: str, inputs: list[tuple[click.Parameter, Any]]) -> str:
    """Return why an option must not replace an existing file; empty if it may."""
    folders = []
    for parameter, value in inputs:
        is_argument = isinstance(parameter, click.Argument)
        renews_baseline = option == "--json" and parameter.name == "baseline"
        shrinks_in_place = option == "--out" and is_argument
        if renews_baseline or shrinks_in_place:
            continue
        for other in filter(os.path.exists, _paths_in(value)):
            if path.samefile(other):
                return "this command reads"
            if is_argument:
                folders.append(other.resolve())
    if _is_manifest(path):  # a scenario may read it
        return "has manifests"
    if option in _WRITE_SCENARIOS:
        return ""
    if path.resolve().suffix == ".py":  # the user's code may import it at any time
        return "has Python code"
    if path.name.endswith(_SOURCES) and any(map(path.resolve().is_relative_to, folders)):
        return "this command reads"
    return ""


def _paths_in(value: Any) -> Iterator[Path]:
    """Yield all that may be a file or a folder in the value of a parameter."""
    if isinstance(value, AcceptFile):
        yield value.path
    elif isinstance(value, tuple | list):
        for part in value:
            yield from _paths_in(part)
    elif isinstance(value, Path):
        yield split_selector(value)[0]
    elif isinstance(value, str):
        words = [value]
        with suppress(ValueError):  # it is not a command line
            words += shlex.split(value)
        # Policies and images are written as in NAME=FILE+FILE.
        for text in {*words, *(part for word in words for part in re.split("[=+]", word))} - {""}:
            yield Path(Reference.parse(text).place)
    elif isinstance(name := getattr(value, "name", None), str):  # an open file
        yield Path(name)


def _is_manifest(path: Path) -> bool:
    if path.suffix not in YAML_SUFFIXES:
        return False
    if path.suffix == ".json":  # an earlier result may quote manifests, but is not one itself
        with suppress(OSError, MalformedDocument):
            data = path.read_bytes()
            values = [one.value for one in read_documents(data)] if b"apiVersion" in data else []
            versions = [value.get("apiVersion") for value in values if isinstance(value, dict)]
            return any(version and "kactors.dev" not in str(version) for version in versions)
        return False
    return is_manifest(path) and not is_scenario_file(path)  # such as that of --write-events
