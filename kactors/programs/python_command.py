"""Python commands: what they run in the simulator's interpreter, and in a new one."""

import builtins
import filecmp
import os
import pkgutil
import re
import runpy
import shlex
import shutil
import sys
import sysconfig
from collections.abc import Callable, Iterator, Mapping
from itertools import dropwhile
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.programs.command import (
    INTERPRETER,
    CommandLine,
    CommandText,
    console_scripts,
    is_python,
    read_command,
    split_env,
)
from kactors.programs.errors import ProgramError
from kactors.programs.files.open_files import on_machine, read_bytes

_WITHOUT_EFFECT: Final = ("-u", "-B")
"""The options of Python that make no difference in a simulation."""
_HARMLESS_VARIABLES: Final = (
    "PYTHONASYNCIODEBUG",
    "PYTHONDONTWRITEBYTECODE",
    "PYTHONFAULTHANDLER",
    "PYTHONUNBUFFERED",
)


@attrs.frozen
class Command:
    """A command line, ready to run.

    Attributes:
        arguments: the value of `sys.argv`.
        run: a function that runs the command.
    """

    arguments: tuple[str, ...]
    run: Callable[[], Any]


def begins_in_interpreter(line: CommandText | CommandLine) -> bool:
    """Return whether a command is tried in the simulator's interpreter, if it is valid."""
    line = read_command(line)
    return is_python(line) and not option_of_python(line)


def option_of_python(line: CommandLine) -> str:
    """Return the first option that only a new interpreter follows, such as ``-c``; else ""."""
    if not line.words or not INTERPRETER.fullmatch(line.words[0]):
        return ""
    first = next(dropwhile(_WITHOUT_EFFECT.__contains__, line.words[1:]), "")
    return first if first.startswith("-") and first != "-m" else ""


def python_command_in(line: CommandLine) -> CommandLine | None:
    """Return a command if it is for the test's Python; ``env`` prefers what the PATH has."""
    assigned, words = split_env(line.words)
    if len(words) == len(line.words):
        return line if is_python(line) else None
    is_known = words[0] in console_scripts() or INTERPRETER.fullmatch(words[0])
    if not is_known or "/" in words[0] or shutil.which(words[0], path=assigned.get("PATH")):
        return None
    return attrs.evolve(line, words=tuple(words), assigned={**line.assigned, **assigned})


def in_new_interpreter(line: CommandLine) -> CommandLine:
    """Return a Python command with the executables of the test's environment, whatever the PATH."""
    first, *rest = line.words
    if INTERPRETER.fullmatch(first):
        is_path = "/" in first and os.path.isfile(Path(line.directory, first))
        start = [first if is_path else sys.executable]
    elif first.endswith(".py"):
        start = [sys.executable, first]
    elif os.path.isfile(script := Path(sysconfig.get_path("scripts"), first)):
        start = [str(script)]
    else:  # its package is in another folder of `sys.path`
        point = console_scripts()[first]
        call = f"sys.exit(pkgutil.resolve_name('{point.module}:{point.attr}')())"
        start = [sys.executable, "-c", f"import pkgutil, sys; sys.argv[0] = {first!r}; {call}"]
    return attrs.evolve(line, words=(*start, *rest))


def parse(line: CommandText | CommandLine) -> Command:
    """Parse a command line; none of the program's code runs yet.

    Raises:
        ProgramError: the command does not start a Python program.
    """
    line = read_command(line)
    words = list(line.words)
    if has_interpreter := bool(words and INTERPRETER.fullmatch(words[0])):
        words = list(dropwhile(_WITHOUT_EFFECT.__contains__, words[1:]))
        if words[:1] == ["-m"] and len(words) > 1:
            module, rest = words[1], words[2:]
            return Command((module, *rest), lambda: _run_module(module))
    if not words:
        raise ProgramError(
            f"{shlex.join(line.words)!r} names no program: give one as in 'kopf run operator.py'"
        )
    name = words[0]
    if name.endswith(".py") or (has_interpreter and os.path.isfile(Path(line.directory, name))):
        if not os.path.isfile(Path(line.directory, name)):
            raise ProgramError(f"there is no file {name!r}: give its path")
        return Command(tuple(words), lambda: _run_script(name))
    if (command := console_scripts().get(name) or console_scripts(afresh=True).get(name)) is None:
        raise ProgramError(
            f"{name!r} is neither a command of an installed Python package nor an executable: "
            "give its path, or install it"
        )
    return Command(tuple(words), lambda: sys.exit(command.load()()))


def apply_variables(
    environment: Mapping[str, str], *, is_command: bool
) -> Iterator[tuple[str, str]]:
    """Extend the search path by ``PYTHONPATH``; yield Python's ignored variables, and why."""
    for name, value in environment.items():
        if name == "PYTHONPATH" and is_command and value:
            sys.path[:0] = folders = [os.path.realpath(path) for path in value.split(os.pathsep)]
            for module in pkgutil.iter_modules(folders):
                loaded = getattr(sys.modules.get(module.name), "__file__", None)
                places = tuple(f"{folder}/{module.name}" for folder in folders)
                if loaded and not loaded.startswith(places) and not _is_copy(module, Path(loaded)):
                    reason = (
                        f"which has no effect on the module {module.name}, because the test's "
                        "process has already imported another copy"
                    )
                    yield name, reason
        elif value and re.fullmatch("PYTHON[A-Z0-9]+", name) and name not in _HARMLESS_VARIABLES:
            yield name, "which only a new interpreter reads"


@on_machine()
def _is_copy(module: Any, loaded: Path) -> bool:
    """Return whether a module that `pkgutil` has found has the same source as a loaded one."""
    top = loaded.parent.parent if module.ispkg else loaded.parent
    files = [loaded, *(top / module.name).rglob("*.py")]
    names = [str(file.relative_to(top)) for file in files]
    folder = getattr(module.module_finder, "path", None)  # an archive has none
    return folder is not None and filecmp.cmpfiles(top, folder, names, shallow=False)[0] == names


def _run_script(name: str) -> None:
    sys.path.insert(0, os.path.dirname(os.path.realpath(name)))
    # Not `runpy.run_path`, whose module is gone while other threads and exit functions still run.
    variables = vars(sys.modules["__main__"])
    variables.update(__file__=str(Path(os.getcwd(), name)), __cached__=None, __builtins__=builtins)
    exec(compile(read_bytes(name), name, "exec", dont_inherit=True), variables)  # noqa: S102 - the program


def _run_module(name: str) -> None:
    sys.path.insert(0, os.getcwd())
    runpy._run_module_as_main(name)  # type: ignore[attr-defined]  # private, but what `-m` calls
