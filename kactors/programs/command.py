"""Command lines: reads them as in a Procfile, and finds the Python code that they run."""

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
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache
from importlib.metadata import EntryPoint, entry_points
from itertools import dropwhile, takewhile
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.evidence.notice import Notice
from kactors.programs.errors import ProgramError
from kactors.programs.files.open_files import on_machine, read_bytes

CommandText = str | Sequence[str | os.PathLike[str]]
"""A command as users give it: a line as in a Procfile, or its words."""

_QUOTED: Final = r"""\\.|'[^']*'|"(?:\\.|[^"\\])*\""""
_WORD: Final = re.compile(rf"(?:{_QUOTED}|[^ \t\r\n])+", re.DOTALL)
_ASSIGNMENT: Final = re.compile(r"[A-Za-z_]\w*=")
_VARIABLE: Final = r"\$(?:(?P<bare>[A-Za-z_]\w*)|\{(?P<name>[A-Za-z_]\w*)(?::-(?P<else>[^}]*))?\})"
_SHELLS: Final = ("ash", "bash", "dash", "runuser", "sh", "su", "zsh")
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


@attrs.frozen
class CommandLine:
    """A command after the work that a shell would do.

    Attributes:
        words: the program and its arguments.
        assigned: the variables that stand before them.
        directory: the absolute working directory, unless it is that of the test.
        ignored: the operators and the variables that have stayed as they were.
    """

    words: tuple[str, ...]
    assigned: Mapping[str, str] = attrs.field(factory=dict)
    directory: str = ""
    ignored: tuple[str, ...] = ()

    def warnings(self, name: str) -> Iterator[Notice]:
        """Yield a warning for each variable that is not known, and for the first operator."""
        for word in self.ignored:
            if word.startswith("$"):
                text = (
                    f"{name} gets {word} as it is, because it has no such variable: pass that in "
                    "`environment`, or put the argument in single quotes."
                )
                yield Notice("ignored-input", text, input=word[1:], of=name)
            else:
                text = (
                    f"{name} gets {word} as an argument, because no shell reads its command: "
                    "use `sh -c '...'`, or quote the argument."
                )
                yield Notice("ignored-input", text, input="shell-operator", of=name)


def read_command(
    command: CommandText,
    environment: Mapping[str, str] | None = None,
    directory: str | os.PathLike[str] = "",
) -> CommandLine:
    """Split a command into words, and expand the variables in a line.

    Raises:
        ProgramError: a quote is not closed, or a relative directory does not exist.

    Example:
        >>> line = read_command("A=1 serve --port=$PORT '$B' ${C:-c}", {"PORT": "80"})
        >>> line.assigned, line.words
        ({'A': '1'}, ('serve', '--port=80', '$B', 'c'))
    """
    words, ignored = words_of(command), []
    if isinstance(command, str):
        expansion = _Expansion(environment or {})
        words = expansion.words_of(command)
        ignored = [*shell_operators(command)[:1], *expansion.unknown]
    assigned = [word.partition("=")[::2] for word in takewhile(_ASSIGNMENT.match, words)]
    folder = working_directory(directory)
    return CommandLine(tuple(words[len(assigned) :]), dict(assigned), folder, tuple(ignored))


def working_directory(directory: str | os.PathLike[str]) -> str:
    """Return the absolute path for the option ``directory``; empty if that is."""
    folder = os.fspath(directory) and os.path.abspath(directory)
    # An absolute one may be the host's own, such as /var/lib/app.
    if folder and not Path(directory).is_absolute() and not os.path.isdir(folder):
        raise ProgramError(f"there is no folder {folder}: give `directory` from that of the test")
    return folder


class _Expansion:
    """Replaces the variables in a line; `unknown` has those that it has left."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._variables = dict(environment)
        self.unknown: dict[str, None] = {}

    def words_of(self, line: str) -> list[str]:
        words: list[str] = []
        for word in _WORD.findall(line):
            is_for_shell = any(Path(earlier).name in _SHELLS for earlier in words)
            if is_for_shell and re.fullmatch("-[a-z]*c", words[-1]):
                words += words_of(word)
            elif all(map(_ASSIGNMENT.match, (*words, word))):
                words += words_of(self._expand(word, shlex.quote))
            else:
                words += words_of(self._expand(word, lambda value: shlex.join(value.split())))
        return words

    def _expand(self, word: str, quote: Callable[[str], str]) -> str:
        def in_double_quotes(match: re.Match[str]) -> str:
            return self._value(match, lambda value: re.sub(r'["\\]', r"\\\g<0>", value))

        def outside(match: re.Match[str]) -> str:
            if match[0].startswith('"'):
                return re.sub(rf"\\.|{_VARIABLE}", in_double_quotes, match[0])
            return self._value(match, quote)

        return re.sub(f"{_QUOTED}|{_VARIABLE}", outside, word, flags=re.DOTALL)

    def _value(self, match: re.Match[str], quote: Callable[[str], str]) -> str:
        name = match["bare"] or match["name"]
        if match["else"] is not None and not self._variables.get(name):
            return self._expand(match["else"], quote)
        if name in self._variables:
            return quote(self._variables[name])
        if name:
            self.unknown[f"${name}"] = None
        return match[0]


def strings_of(environment: Mapping[str, object], name: str) -> dict[str, str]:
    """Return the variables that a user has given to a program, or raise `ProgramError`."""
    strings = {}
    for variable, value in environment.items():
        if not isinstance(value, str | bytes | os.PathLike):
            raise ProgramError(f"the variable {variable} of {name} is {value!r}: give a string")
        strings[variable] = os.fsdecode(value)
    return strings


def words_of(line: CommandText) -> list[str]:
    """Split a command line as a shell does, or raise `ProgramError`."""
    if not isinstance(line, str):
        for word in list[object](line):
            if not isinstance(word, str | os.PathLike):
                raise ProgramError(f"{word!r} in {line!r} is no word: give a string")
        return [os.fspath(word) for word in line]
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
    unquoted = re.sub(_QUOTED, "_", line, flags=re.DOTALL)
    return [word for word in unquoted.split() if re.match(r"\d?[<>]|[|&;]", word)]


def is_python(line: CommandText | CommandLine) -> bool:
    """Return whether a command line starts a Python program, or is not executable at all."""
    line = line if isinstance(line, CommandLine) else read_command(line)
    first = line.words[0] if line.words else ""
    if not first or _INTERPRETER.fullmatch(first) or first.endswith(".py"):
        return True
    if "/" in first:
        return shutil.which(Path(line.directory or os.getcwd(), first)) is None
    return shutil.which(first) is None or first in console_scripts()


def begins_in_interpreter(line: CommandText | CommandLine) -> bool:
    """Return whether a command is tried in the simulator's interpreter, if it is valid."""
    line = line if isinstance(line, CommandLine) else read_command(line)
    return is_python(line) and not option_of_python(line)


def option_of_python(line: CommandLine) -> str:
    """Return the first option that only a new interpreter follows, such as ``-c``; else ""."""
    if not line.words or not _INTERPRETER.fullmatch(line.words[0]):
        return ""
    first = next(dropwhile(_WITHOUT_EFFECT.__contains__, line.words[1:]), "")
    return first if first.startswith("-") and first != "-m" else ""


def python_command_in(line: CommandLine) -> CommandLine | None:
    """Return a command if it is for the test's Python; ``env`` prefers what the PATH has."""
    assigned, words = split_env(line.words)
    if len(words) == len(line.words):
        return line if is_python(line) else None
    is_known = words[0] in console_scripts() or _INTERPRETER.fullmatch(words[0])
    if not is_known or "/" in words[0] or shutil.which(words[0], path=assigned.get("PATH")):
        return None
    return attrs.evolve(line, words=tuple(words), assigned={**line.assigned, **assigned})


def in_new_interpreter(line: CommandLine) -> CommandLine:
    """Return a Python command with the executables of the test's environment, whatever the PATH."""
    first, *rest = line.words
    if _INTERPRETER.fullmatch(first):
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


def added_search_path() -> list[str]:
    """Return the folders from which the test imports, and a new interpreter might not."""
    folders = dict.fromkeys(Path(os.getcwd(), folder) for folder in sys.path)
    return [
        str(folder)
        for folder in folders
        if folder.exists() and not any(map(folder.is_relative_to, (sys.prefix, sys.base_prefix)))
    ]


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


def parse(line: CommandText | CommandLine) -> Command:
    """Parse a command line; none of the program's code runs yet.

    Raises:
        ProgramError: the command does not start a Python program.
    """
    line = line if isinstance(line, CommandLine) else read_command(line)
    words = list(line.words)
    if has_interpreter := bool(words and _INTERPRETER.fullmatch(words[0])):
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
            sys.path[:0] = folders = [os.path.realpath(path) for path in value.split(os.pathsep)]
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
    sys.path.insert(0, os.path.dirname(os.path.realpath(name)))
    # Not `runpy.run_path`, whose module is gone while other threads and exit functions still run.
    variables = vars(sys.modules["__main__"])
    variables.update(__file__=str(Path(os.getcwd(), name)), __cached__=None, __builtins__=builtins)
    exec(compile(read_bytes(name), name, "exec", dont_inherit=True), variables)  # noqa: S102 - the program


def _run_module(name: str) -> None:
    sys.path.insert(0, os.getcwd())
    runpy._run_module_as_main(name)  # type: ignore[attr-defined]  # private, but what `-m` calls
