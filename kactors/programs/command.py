"""Command lines: finds the Python code that a shell command runs."""

import builtins
import filecmp
import os
import pkgutil
import re
import runpy
import shlex
import shutil
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache
from importlib.metadata import EntryPoint, entry_points
from itertools import dropwhile
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.programs.errors import ProgramError
from kactors.programs.files.open_files import on_machine

_INTERPRETER: Final = re.compile(r"(.*/)?python[\d.]*[dtw]?(-dbg)?")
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


def words_of(line: str) -> list[str]:
    """Split a command line as a shell does, or raise `ProgramError`."""
    try:
        return shlex.split(line)
    except ValueError as problem:
        raise ProgramError(f"{problem} in {line!r}: quote its words as in a shell") from None


def shell_operators(line: str) -> list[str]:
    """Return the words of a command line that only a shell understands.

    Example:
        >>> shell_operators("serve '>' --if=a>b >log 2>&1 && sh -c 'a | b'")
        ['>log', '2>&1', '&&']
    """
    unquoted = re.sub(r"""\\.|'[^']*'|"(\\.|[^"\\])*\"""", "_", line, flags=re.DOTALL)
    return [word for word in unquoted.split() if re.match(r"\d?[<>]|[|&;]", word)]


def is_python(line: str) -> bool:
    """Return whether a command line starts a Python program, or is not executable at all."""
    words = words_of(line)
    if not words or _INTERPRETER.fullmatch(words[0]) or words[0].endswith(".py"):
        return True
    return shutil.which(words[0]) is None or ("/" not in words[0] and words[0] in console_scripts())


def console_scripts() -> Mapping[str, EntryPoint]:
    """Return the commands of the installed packages, by name."""
    return _console_scripts_on(tuple(sys.path))


@cache
def _console_scripts_on(_search_path: tuple[str, ...]) -> Mapping[str, EntryPoint]:
    """Look the commands up once: reading all packages takes longer than starting a program."""
    return {point.name: point for point in reversed([*entry_points(group="console_scripts")])}


def split_env(words: Sequence[str]) -> tuple[dict[str, str], list[str]]:
    """Return the variables that a leading ``env`` without options sets, and the command.

    Example:
        >>> split_env(["env", "A=b", "./manager", "C=d"])
        ({'A': 'b'}, ['./manager', 'C=d'])
    """
    if words and words[0] in {"env", "/usr/bin/env", "/bin/env"}:
        for index, word in enumerate(words[1:], 1):
            if word.startswith("-"):
                break
            if "=" not in word:
                pairs = (assignment.partition("=") for assignment in words[1:index])
                return {key: value for key, _, value in pairs}, list(words[index:])
    return {}, list(words)


def parse(line: str) -> Command:
    """Parse a command line; none of the program's code runs yet.

    Raises:
        ProgramError: the command does not start a Python program.
    """
    words = words_of(line)
    if has_interpreter := bool(words and _INTERPRETER.fullmatch(words[0])):
        words = list(dropwhile(_WITHOUT_EFFECT.__contains__, words[1:]))
        if words[:1] == ["-m"] and len(words) > 1:
            module, rest = words[1], words[2:]
            return Command((module, *rest), lambda: _run_module(module))
    if not words:
        raise ProgramError(f"{line!r} names no program: give one as in 'kopf run operator.py'")
    name = words[0]
    if name.startswith("-"):
        raise ProgramError(
            f"Python's option {name} is not simulated: run it as an executable, as in `env {line}`"
        )
    if name.endswith(".py") or (has_interpreter and Path(name).is_file()):
        if not Path(name).is_file():
            raise ProgramError(f"there is no file {name!r}: give its path")
        return Command(tuple(words), lambda: _run_script(name))
    if name not in console_scripts():
        _console_scripts_on.cache_clear()  # it may have been installed since
    if (command := console_scripts().get(name)) is None:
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
            sys.path[:0] = folders = [str(Path(path).resolve()) for path in value.split(os.pathsep)]
            for module in pkgutil.iter_modules(folders):
                loaded = getattr(sys.modules.get(module.name), "__file__", None)
                places = tuple(f"{folder}/{module.name}" for folder in folders)
                if loaded and not loaded.startswith(places) and not _is_copy(module, Path(loaded)):
                    yield name, f"but shares the {module.name} that was imported before"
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
    sys.path.insert(0, str(Path(name).resolve().parent))
    # Not `runpy.run_path`, whose module is gone while other threads and exit functions still run.
    variables = vars(sys.modules["__main__"])
    variables.update(__file__=str(Path(name).absolute()), __cached__=None, __builtins__=builtins)
    exec(compile(Path(name).read_bytes(), name, "exec", dont_inherit=True), variables)  # noqa: S102 - the program


def _run_module(name: str) -> None:
    sys.path.insert(0, str(Path.cwd()))
    runpy._run_module_as_main(name)  # type: ignore[attr-defined]  # private, but what `-m` calls
