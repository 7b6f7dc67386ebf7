"""The shell of simulated containers, with a few commands, for ``kubectl exec``.

There are no processes. The commands read the container's environment, files and clock, and some use
the cluster's network (`web_commands`). ``tar`` exists because ``kubectl cp`` needs it. Other
commands are not found.
"""

import re
import shlex
import tarfile
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from io import BytesIO
from itertools import pairwise
from posixpath import join, normpath
from typing import Final, Protocol, runtime_checkable

import attrs

from kactors.api.times import format_time
from kactors.node.errors import VolumeFailed
from kactors.node.runtime.files import ContainerFiles
from kactors.node.runtime.web_commands import WEB_COMMANDS, Web, run_web_command
from kactors.runtime import sleep

_VARIABLE: Final = re.compile(r"\$(?:\{(\w+)(?::-([^}]*))?\}|(\w+))")
#: The group has an operator or a word, and is empty for a comment or a redirection of errors.
_TOKEN: Final = re.compile(
    r"""\#.* | 2>[>&]?\s*[^\s;&|]+ | 1?>&2 | [1&](?=>)
    | (&& | \|\| | >> | [;&|<>()\n] | (?:'[^']*' | "(?:\\.|[^"\\])*" | \\. | [^\s;&|<>()])+)""",
    re.VERBOSE,
)
_HERE_DOCUMENT: Final = re.compile(r"""(?m)(<<-? *['"]?(\w+)\b.*)\n(?:.*\n)*?\t*\2$""")
_SEPARATORS: Final = (";", "\n", "&", "&&", "||")
_BLOCK_STARTS: Final = ("then", "do", "(", "{")
_SHELLS: Final = ("sh", "bash", "ash")
_NOT_FOUND: Final = 127
_SECONDS_MAX: Final = 1e9
_UNITS: Final = {"s": 1, "m": 60, "h": 3600, "d": 86400}


class CommandNotFound(LookupError):
    """A container does not contain this program.

    Attributes:
        known: the commands that a simulated container has.
    """

    def __init__(self, name: str, known: Sequence[str] = ()) -> None:
        super().__init__(name)
        self.known = known


class Terminal(Protocol):
    """The input and output of a command."""

    async def read(self) -> bytes:
        """Return available input; empty at the end."""
        ...

    async def write(self, data: bytes, *, error: bool = False) -> None:
        """Write to standard output, or to standard error."""
        ...


@runtime_checkable
class SizedTerminal(Terminal, Protocol):
    """A terminal with a size."""

    tty: bool

    async def next_size(self) -> bytes:
        """Wait until the size has changed, and return it as JSON."""
        ...


@attrs.define
class Shell:
    """Runs commands in one container.

    Attributes:
        environment: the environment variables.
        hostname: the pod's name.
        wall_ns: reads the clock.
        web: the cluster's network; None disables commands that require it.
        is_hook: whether the commands were written for the programs and files of the real image.
        is_unsure: whether a hook has missed one of these, after which all its commands run.
    """

    files: ContainerFiles
    environment: Mapping[str, str]
    hostname: str
    wall_ns: Callable[[], int]
    terminal: Terminal
    web: Web | None = None
    is_hook: bool = False
    is_unsure: bool = False
    _exited: int | None = None

    async def run(self, command: Sequence[str]) -> int:
        """Run a command; return its exit status.

        Raises:
            CommandNotFound: the command is unknown.
        """
        name = command[0].rpartition("/")[2]
        if name in _SHELLS:
            return await self._run_shell(command[1:])
        if name in WEB_COMMANDS and self.web is not None:
            status, output, problem = await run_web_command(name, command[1:], self.web)
            await self._print_line(output)
            return await self._print_error(problem, status) if problem else status
        builtin: Callable[[Sequence[str]], Awaitable[int]] | None = getattr(
            self, f"_do_{name}", None
        )
        if builtin is None:
            self.is_unsure = self.is_hook
            more = WEB_COMMANDS if self.web is not None else ()
            raise CommandNotFound(command[0], (*_COMMANDS, *more))
        try:
            status = await builtin(list(command[1:]))
        except VolumeFailed as problem:
            return await self._print_error(f"{name}: {problem}")
        if status and name != "false":
            self.is_unsure = self.is_hook
        return status

    async def _print_line(self, text: str) -> int:
        await self.terminal.write(text.encode())
        return 0

    async def _print_error(self, text: str, status: int = 1) -> int:
        await self.terminal.write(f"{text}\n".encode(), error=True)
        return status

    # -- the shell itself ------------------------------------------------------------------

    async def _run_shell(self, arguments: Sequence[str]) -> int:
        for option, script in pairwise(word for word in arguments if word != "--"):
            if re.fullmatch("-[a-z]*c[a-z]*", option):
                return await self._script(script)
        status, rest = 0, b""
        while self._exited is None and (data := await self.terminal.read()):
            *lines, rest = (rest + data.replace(b"\r", b"\n")).split(b"\n")
            for line in lines:
                if self._exited is None:
                    status = await self._script(line.decode(errors="replace"))
        if rest and self._exited is None:
            status = await self._script(rest.decode(errors="replace"))
        return status if self._exited is None else self._exited

    async def _script(self, text: str) -> int:
        """Run commands that are separated by ``;``, ``&&``, ``||`` and newlines."""
        text = _HERE_DOCUMENT.sub(r"\1", text.replace("\\\n", ""))
        tokens = [*filter(None, _TOKEN.findall(text)), ";"]
        if self.is_hook and "wait" not in tokens:
            tokens = _without_background_jobs(tokens)
        try:
            words = ["".join(shlex.split(token)) for token in tokens]
        except ValueError as problem:
            self.is_unsure = self.is_hook
            return await self._print_error(f"sh: syntax error: {problem}", 2)
        status, wanted, command = 0, True, list[str]()
        for token, word in zip(tokens, words, strict=True):
            if token not in _SEPARATORS:
                command.append(word if re.fullmatch("'[^']*'", token) else self._expand(word))
            elif command:
                if self.is_unsure or (wanted and self._exited is None):
                    status = await self._run_command(command)
                wanted = token != ("&&" if status else "||")
                command = []
        return status if self._exited is None else self._exited

    def _expand(self, word: str) -> str:
        return _VARIABLE.sub(lambda m: self.environment.get(m[1] or m[3]) or m[2] or "", word)

    async def _run_command(self, command: list[str]) -> int:
        if not command:
            return 0
        if command[0] == "exec" or (self.is_hook and command[0] in _BLOCK_STARTS):
            self.is_unsure |= command[0] != "exec"
            return await self._run_command(command[1:])
        if len(command) == 1 and (assignment := re.fullmatch(r"(\w+)=(.*)", command[0])):
            self.environment = {**self.environment, assignment[1]: assignment[2]}
            return 0
        if command[0] == "exit":
            digits = "".join(command[1:2])
            self._exited = int(digits) & 255 if digits.isdecimal() else 0
            return self._exited
        if ">" in command[:-1] or ">>" in command[:-1]:
            return await self._redirected(command)
        try:
            return await self.run(command)
        except CommandNotFound:
            return await self._print_error(f"sh: {command[0]}: not found", _NOT_FOUND)

    async def _redirected(self, command: list[str]) -> int:
        """Run a command whose output is redirected to a file."""
        position = next(index for index, word in enumerate(command) if word in {">", ">>"})
        path = command[position + 1]
        before = b""
        if command[position] == ">>":
            with suppress(FileNotFoundError, VolumeFailed):
                before = self.files.read(path)
        outside, inside = self.terminal, _Kept(self.terminal)
        self.terminal = inside
        try:
            status = await self._run_command(command[:position])
        finally:
            self.terminal = outside
        try:
            self.files.write(path, before + bytes(inside.kept))
        except VolumeFailed as problem:
            return await self._print_error(f"sh: can't create {path}: {problem}")
        return status

    # -- commands --------------------------------------------------------------------------

    async def _do_true(self, _: Sequence[str]) -> int:
        return 0

    async def _do_false(self, _: Sequence[str]) -> int:
        return 1

    async def _do_echo(self, arguments: Sequence[str]) -> int:
        if arguments[:1] == ["-n"]:
            return await self._print_line(" ".join(arguments[1:]))
        return await self._print_line(" ".join(arguments) + "\n")

    async def _do_hostname(self, _: Sequence[str]) -> int:
        return await self._print_line(f"{self.hostname}\n")

    async def _do_whoami(self, _: Sequence[str]) -> int:
        return await self._print_line("root\n")

    async def _do_pwd(self, _: Sequence[str]) -> int:
        return await self._print_line("/\n")

    async def _do_date(self, _: Sequence[str]) -> int:
        return await self._print_line(f"{format_time(self.wall_ns())}\n")

    async def _do_env(self, _: Sequence[str]) -> int:
        lines = (f"{name}={value}\n" for name, value in self.environment.items())
        return await self._print_line("".join(lines))

    async def _do_printenv(self, arguments: Sequence[str]) -> int:
        if not arguments:
            return await self._do_env(())
        value = self.environment.get(arguments[0])
        return 1 if value is None else await self._print_line(f"{value}\n")

    async def _do_sleep(self, arguments: Sequence[str]) -> int:
        text = "".join(arguments[:1])
        try:
            seconds = float(text[:-1]) * _UNITS[text[-1]] if text[-1:] in _UNITS else float(text)
        except ValueError:
            seconds = -1.0
        if not seconds >= 0:
            return await self._print_error(f"sleep: invalid number '{' '.join(arguments)}'")
        await sleep(min(seconds, _SECONDS_MAX))
        return 0

    async def _do_cat(self, arguments: Sequence[str]) -> int:
        if not arguments:
            while data := await self.terminal.read():
                await self.terminal.write(data)
            return 0
        status = 0
        for path in arguments:
            try:
                await self.terminal.write(self.files.read(path))
            except FileNotFoundError:
                problem = f"cat: can't open '{path}': No such file or directory"
                status = await self._print_error(problem)
        return status

    async def _do_ls(self, arguments: Sequence[str]) -> int:
        path = next((argument for argument in arguments if not argument.startswith("-")), "/")
        if not self.files.is_directory(path):
            try:
                self.files.read(path)
            except FileNotFoundError:
                return await self._print_error(f"ls: {path}: No such file or directory")
            return await self._print_line(f"{path}\n")
        start = len(normpath(path).rstrip("/")) + 1
        names = dict.fromkeys(
            file_path[start:].partition("/")[0] for file_path in self.files.below(path)
        )
        return await self._print_line("".join(f"{name}\n" for name in names))

    async def _do_test(self, arguments: Sequence[str]) -> int:
        match arguments:
            case ["-d", path]:
                return int(not self.files.is_directory(path))
            case ["-e" | "-f", path]:
                try:
                    self.files.read(path)
                except FileNotFoundError:
                    return int(arguments[0] == "-f" or not self.files.is_directory(path))
                return 0
        return 2

    async def _do_rm(self, arguments: Sequence[str]) -> int:
        status, forced = 0, any(re.match("-.*f", argument) for argument in arguments)
        for path in (argument for argument in arguments if not argument.startswith("-")):
            paths = list(self.files.below(path)) or [normpath(path)]
            for file_path in paths:
                try:
                    self.files.remove(file_path)
                except FileNotFoundError:
                    problem = f"rm: can't remove '{path}': No such file or directory"
                    status = 0 if forced else await self._print_error(problem)
        return status

    async def _do_mkdir(self, _: Sequence[str]) -> int:
        return 0  # directories are there as soon as something is in them

    async def _do_tar(self, arguments: Sequence[str]) -> int:
        flags = arguments[0].lstrip("-") if arguments else ""
        if "x" in flags:
            return await self._extract_tar(arguments)
        if "c" not in flags:
            return await self._print_error("tar: say 'cf -' or 'xf -'")
        packed = BytesIO()
        paths = [argument for argument in arguments[1:] if not argument.startswith("-")]
        with tarfile.open(fileobj=packed, mode="w") as archive:
            for path in paths:
                members = list(self.files.below(path)) or [normpath(path)]
                for file_path in members:
                    try:
                        data = self.files.read(file_path)
                    except FileNotFoundError:
                        problem = f"tar: {path}: Cannot stat: No such file or directory"
                        return await self._print_error(problem, 2)
                    entry = tarfile.TarInfo(file_path.lstrip("/"))
                    entry.size, entry.mtime = len(data), self.wall_ns() // 10**9
                    archive.addfile(entry, BytesIO(data))
        await self.terminal.write(packed.getvalue())
        return 0

    async def _extract_tar(self, arguments: Sequence[str]) -> int:
        target = "/"
        if "-C" in arguments[:-1]:
            target = arguments[arguments.index("-C") + 1]
        packed = bytearray()
        while data := await self.terminal.read():
            packed += data
        try:
            with tarfile.open(fileobj=BytesIO(packed)) as archive:
                for entry in archive:
                    content = archive.extractfile(entry) if entry.isfile() else None
                    if content is not None:
                        self.files.write(join(target, entry.name), content.read())
        except tarfile.TarError as problem:
            return await self._print_error(f"tar: {problem}", 2)
        return 0


_COMMANDS: Final = ("sh", *sorted(name[4:] for name in vars(Shell) if name.startswith("_do_")))


def _without_background_jobs(tokens: list[str]) -> list[str]:
    """Return a script without the commands that end with ``&``, which do not delay its end."""
    kept: list[str] = []
    starts = [0]  # of the current command in the script, and in each open block
    for before, word in pairwise((";", *tokens)):
        kept.append(word)
        keyword = word if before in (*_SEPARATORS, *_BLOCK_STARTS, "else") else ""
        if word == "(" or keyword in {"{", "if", "for", "while", "until"}:
            starts.append(len(kept))
        elif len(starts) > 1 and (word == ")" or keyword in {"}", "fi", "done"}):
            starts.pop()
        elif word == "&" and before not in {"<", ">", "|"}:
            del kept[starts[-1] :]
        elif word in {";", "\n"}:
            starts[-1] = len(kept)
    return kept


@attrs.define
class _Kept:
    """A terminal that stores its output."""

    outside: Terminal
    kept: bytearray = attrs.field(factory=bytearray)

    async def read(self) -> bytes:
        return await self.outside.read()

    async def write(self, data: bytes, *, error: bool = False) -> None:
        if error:
            await self.outside.write(data, error=True)
        else:
            self.kept += data
