"""Command lines: reads them as in a Procfile, and tells whether they start Python."""

import os
import re
import shlex
import shutil
import sys
import sysconfig
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cache
from importlib.metadata import EntryPoint, entry_points
from itertools import dropwhile, takewhile
from pathlib import Path
from typing import Final

import attrs

from kactors.evidence.notice import Notice
from kactors.programs.errors import ProgramError

CommandText = str | Sequence[str | os.PathLike[str]]
"""A command as users give it: a line as in a Procfile, or its words."""

_QUOTED: Final = r"""\\.|'[^']*'|"(?:\\.|[^"\\])*\""""
_DEFAULT: Final = r":-(?P<else>(?:\$\{[^}]*\}|[^}])*)"
_VARIABLE: Final = rf"\$(?:(?P<bare>[A-Za-z_]\w*)|\{{(?P<name>[A-Za-z_]\w*)(?:{_DEFAULT})?\}})"
_WORD: Final = re.compile(rf"(?:{_QUOTED}|{_VARIABLE}|[^ \t\r\n])+", re.DOTALL)
_ASSIGNMENT: Final = re.compile(r"[A-Za-z_]\w*=")
_SHELLS: Final = ("ash", "bash", "dash", "runuser", "sh", "su", "zsh")
INTERPRETER: Final = re.compile(r"(.*/)?python[\d.]*[dtw]?(-dbg)?")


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
                    f"{name} gets {word} as it is, because `environment` has no such variable: "
                    "add it there, or put the argument in single quotes."
                )
                yield Notice("ignored-input", text, input=word[1:], of=name)
            else:
                text = (
                    f"{name} gets {word} as an argument, because no shell reads its command: "
                    "use `sh -c '...'`, or quote the argument."
                )
                yield Notice("ignored-input", text, input="shell-operator", of=name)


def read_command(
    command: CommandText | CommandLine,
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
    if isinstance(command, CommandLine):
        return command
    words, ignored = words_of(command), []
    if isinstance(command, str):
        expansion = _Expansion(environment or {})
        words = expansion.words_of(command)
        ignored = [*shell_operators(command)[:1], *expansion.unknown]
    rest = tuple(dropwhile(_ASSIGNMENT.match, words))
    return CommandLine(rest, _assigned_by(words), working_directory(directory), tuple(ignored))


def _assigned_by(words: Sequence[str]) -> dict[str, str]:
    return dict(word.partition("=")[::2] for word in takewhile(_ASSIGNMENT.match, words))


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
        given = self._variables
        for word in (match[0] for match in _WORD.finditer(line)):
            is_for_shell = any(Path(earlier).name in _SHELLS for earlier in words)
            if is_for_shell and re.fullmatch("-[a-z]*c", words[-1]):
                words += words_of(word)
            elif all(map(_ASSIGNMENT.match, (*words, word))):
                # Only the later assignments see the earlier ones.
                self._variables = given | _assigned_by(words)
                words.append(" ".join(words_of(self._expand(word, shlex.quote))))
                self._variables = given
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
    line = read_command(line)
    first = line.words[0] if line.words else ""
    if not first or INTERPRETER.fullmatch(first) or first.endswith(".py"):
        return True
    if "/" in first:
        return shutil.which(Path(line.directory or os.getcwd(), first)) is None
    is_found = shutil.which(first, path=line.assigned.get("PATH")) or shutil.which(first)
    return not is_found or first in console_scripts()


def _command_folders(main_file: str) -> set[str]:
    """Return the folders of installed commands, except that of a user's own main script."""
    # Debian's own packages use "posix_prefix", which is not its default.
    schemes = (
        sysconfig.get_default_scheme(),
        sysconfig.get_preferred_scheme("user"),
        "posix_prefix",
    )
    named = {sysconfig.get_path("scripts", scheme) for scheme in schemes}
    folders = named | set(map(os.path.realpath, named))
    if main_file.endswith(".py"):
        folders.discard(os.path.dirname(os.path.realpath(main_file)))
    return folders


#: Not simply the folder of this process' script, because workers inherit their parent's path.
_COMMAND_FOLDERS: Final = _command_folders(
    getattr(sys.modules.get("__main__"), "__file__", "") or ""
)


def path_for_commands(search_path: Iterable[str]) -> list[str]:
    """Return the test's search path without the folder of a command such as ``pytest``.

    Python puts that folder first, where a script such as ``bottle.py`` would hide its library.
    """
    return [folder for folder in search_path if folder not in _COMMAND_FOLDERS]


def added_search_path() -> list[str]:
    """Return the folders from which the test imports, and a new interpreter might not."""
    folders = dict.fromkeys(Path(os.getcwd(), folder) for folder in path_for_commands(sys.path))
    return [
        str(folder)
        for folder in folders
        if folder.exists() and not any(map(folder.is_relative_to, (sys.prefix, sys.base_prefix)))
    ]


def console_scripts(*, afresh: bool = False) -> Mapping[str, EntryPoint]:
    """Return the commands of the installed packages by name; ``afresh`` finds the newest, too."""
    if afresh:
        _console_scripts_on.cache_clear()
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
