"""Finds the files of the machine that a command needs, and the paths that they have on a host."""

from __future__ import annotations

import io
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Final

from kactors.programs.command import split_env
from kactors.programs.errors import ProgramError
from kactors.programs.native.elf import architecture_of, loader_paths
from kactors.programs.native.machine_disk import HOME, OWN_FOLDERS, SYSTEM
from kactors.system import platforms

SEARCH_PATH: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_PARTS: Final = ("bin", "lib", "lib64", "libexec", "share")
_MARKS: Final = ("lib", "lib64", "libexec", "pyvenv.cfg", "conda-meta")
_HOST_STATE: Final = tuple(map(Path, ("/dev", "/proc", "/run", "/sys", "/var")))
_SHELLS: Final = ("sh", "bash", "dash")
_WRAPPERS: Final = {
    *_SHELLS, "env", "flock", "gosu", "nice", "nohup", "runuser", "setpriv", "setsid", "stdbuf",
    "su", "taskset", "time", "timeout", "tini", "xargs",
}  # fmt: skip
_KEYWORDS: Final = ("!", "{", "do", "elif", "else", "exec", "if", "then", "until", "while")
_ABSOLUTE_PATH: Final = re.compile(r"(?<![\w./~$})-])/[\w.+@%-][^\s,:;'\"=<>|&()]*")
_MODULE_SUFFIXES: Final = (".cjs", ".js", ".mjs", ".php", ".py", ".rb", ".ts")
_SCRIPT_BYTES: Final = 65_536
#: Computing takes no virtual time, so a JVM's optimizing compiler finishes all that it is given,
#: which doubles the cost of a start; and the sampler for jstat wakes twenty times a second. They
#: are not in JAVA_TOOL_OPTIONS, which the JVM announces where scripts look for its version.
_JAVA_OPTIONS: Final = ("-XX:TieredStopAtLevel=1", "-XX:-UsePerfData")


class Installation:
    """A command line, with the files that a host needs to run it.

    The folder in which kactors was started is shown as `HOME`, and the folder of an executable
    that stands alone as ``/opt/NAME``, so that runs do not depend on their paths. An installation
    (a ``bin`` beside a ``lib``: pyenv, nvm, conda, a virtual environment) keeps its path, because
    its files name it.

    Args:
        words: the command line.
        name: the name of the program.
        environment: the variables that the user has given.
        start: the folder in which kactors was started; None if the host has the files of an image.

    Attributes:
        words: the command line on the host.
        environment: the variables of a leading ``env``, over the user's, over a PATH.
        assigned: the variables of a leading ``env``.
        shown: files and folders of the machine by their paths on the host, parents first.
        directories: folders of the machine in which the command names a file that is missing.

    Raises:
        ProgramError: there is no such executable, or it is for another processor.
    """

    def __init__(
        self, words: Sequence[str], name: str, environment: Mapping[str, str], start: Path | None
    ) -> None:
        assigned, command = split_env(words)
        self.assigned = assigned
        self.directories: list[str] = []
        if start is None:
            self.words, self.shown = command, dict[str, Path]()
            self.environment = {"PATH": SEARCH_PATH, **environment, **assigned}
            return
        # Were / renamed, every absolute path would be.
        self._start = start = start if start != start.parent else Path(HOME)
        self._shown: dict[Path, Path] = {}
        self._renamed = {start: HOME}
        self._search: dict[str, None] = {}
        self._seen: set[Path] = set()
        variables = {**environment, **assigned}
        file = executable_of(command[0], variables.get("PATH"))
        if file is None and len(command) < len(words):  # an earlier program may make it
            command, variables, file = list(words), dict(environment), executable_of(words[0])
        if file is None:
            raise ProgramError(f"there is no executable {command[0]!r}: give its path")
        _check_architecture(file)
        sys.audit("kactors.command", file, *command[1:])  # for --resume, which cannot watch it
        file = self._relocate(file, name.replace("/", "-"))
        self._add_executable(file)
        if file.name in _WRAPPERS:
            self._add_commands("\n".join(command[1:]))
            for word in command[1:]:
                self._add_script(Path(word))
        options = _JAVA_OPTIONS if file.name == "java" else ()  # the user's come later, and win
        self.words = [self._with_host_paths(word) for word in (str(file), *options, *command[1:])]
        search = ":".join((*map(self._with_host_paths, self._search), SEARCH_PATH))
        self.environment = {
            "PATH": search,
            **{k: self._with_host_paths(v) for k, v in variables.items()},
        }
        named = [v for k, v in variables.items() if k in assigned or k.endswith(("PATH", "_HOME"))]
        for text in (*self.words[1:], *map(self._with_host_paths, named)):
            self._add_named_paths(text)
        self.shown = {
            str(path): source
            for path, source in sorted(self._shown.items())
            if not any(parent in self._shown for parent in path.parents)
        }

    def _relocate(self, file: Path, name: str) -> Path:
        """Assign a path on the host to the folder of a stand-alone executable."""
        real = file.resolve()
        if _prefix_of(file) or _is_inside_any(file, (*SYSTEM, self._start)):
            return file
        if _prefix_of(real):
            # A link into an installation. The host needs the link, too, because its name may select
            # what the program does, but a folder such as /tmp is the host's own.
            self._make_visible(file.parent)
            self._add_executable(real)
            return file if file.parent in self._shown else real
        if _is_inside_any(real, (*SYSTEM, self._start)):
            return real
        if real.parent == Path("/"):
            self._make_visible(real)
        else:
            self._renamed[real.parent] = f"/opt/{name}"
            self._shown[Path("/opt", name)] = real.parent
            if file.parent.resolve() == real.parent:  # its name may select what it does
                return real.with_name(file.name)
        return real

    def _with_host_paths(self, word: str) -> str:
        """Replace a renamed folder at the beginning of a word, or of the value of an option."""
        option, equals, value = word.partition("=") if word.startswith("-") else ("", "", word)
        for folder, path in self._renamed.items():
            if value.startswith(f"{folder}/../"):  # it has another parent on the host
                return self._with_host_paths(word.replace(f"{folder}/..", str(folder.parent), 1))
            if f"{value}/".startswith(f"{folder}/"):
                return option + equals + path + value[len(str(folder)) :]
        return word

    def _make_visible(self, path: Path) -> None:
        """Make a real file or folder visible at its own path, unless all hosts have it."""
        path = _normalized(str(path))
        is_own = str(path)[1:] in ("", *OWN_FOLDERS) or _is_inside_any(path, SYSTEM)
        if not is_own and _exists(path):
            self._shown[path] = path

    def _add_executable(self, file: Path) -> None:
        """Make the installations of an executable, its links and its interpreter visible."""
        if file in self._seen or not _exists(file):
            return
        self._seen.add(file)
        prefix = _prefix_of(file)
        if prefix is not None and prefix != self._start:
            self._add_prefix(prefix)
            if not _is_inside_any(file, SYSTEM):
                self._search[str(file.parent)] = None
        for link in (file, *file.parents):
            if self._start in link.parents and link.is_symlink():
                self._add_relative(link.parent, link.readlink())
        if file.is_symlink():
            target = Path(os.path.normpath(file.parent / file.readlink()))
            if file.readlink().is_absolute() or not _is_inside_any(target, (self._start,)):
                self._make_visible(target)
            self._add_executable(target)
        elif file.is_file():
            self._add_script(file)
            for path in loader_paths(file):
                if origin := re.match(r"\$\{?ORIGIN\}?/*", path):
                    self._add_relative(file.parent, Path(path[origin.end() :]))
                else:
                    self._add_named_paths(path)

    def _add_relative(self, origin: Path, path: Path) -> None:
        """Make the target of a link or a RUNPATH visible where the host looks for it."""
        real = _normalized(str(origin / path))
        seen = _normalized(str(self._with_host_paths(str(origin)) / path))
        is_outside = not _is_inside_any(real, (origin, self._start))
        if real == seen:
            self._make_visible(real)
        elif is_outside and _exists(real) and len(seen.parts) > 2:
            self._shown.setdefault(seen, real)

    def _add_prefix(self, prefix: Path) -> None:
        if prefix in self._seen:
            return
        self._seen.add(prefix)
        if prefix in {Path.home(), Path("/tmp")}:  # noqa: S108 - more than an installation
            for part in _PARTS:
                self._make_visible(prefix / part)
        elif not _is_inside_any(prefix, (self._start,)):
            self._make_visible(prefix)
        with suppress(OSError, ValueError):
            for line in (prefix / "pyvenv.cfg").read_text().splitlines():
                key, _, value = line.partition("=")
                if key.strip() == "home":
                    self._add_prefix(Path(value.strip()).parent)
        with suppress(OSError):
            for path in () if _is_inside_any(prefix, SYSTEM) else _editable_packages(prefix):
                self._make_visible(path)

    def _add_script(self, file: Path) -> None:
        """Make a script's interpreter visible, and the commands of a shell script."""
        try:
            with file.open("rb") if file.is_file() else io.BytesIO() as stream:
                begin = stream.read(2)
                is_script = begin == b"#!" or file.suffix == ".sh"
                text = os.fsdecode(begin + stream.read(_SCRIPT_BYTES)) if is_script else ""
        except OSError, ValueError:
            return
        words = text[2:].partition("\n")[0].split() if begin == b"#!" else []
        if words and words[0].startswith("/"):
            interpreter = Path(words[0])
            self._make_visible(_prefix_of(interpreter) or interpreter)  # even in the start folder
            self._add_executable(interpreter)
            if interpreter.name == "env":
                self._add_commands(" ".join(word for word in words[1:] if word[0] != "-"))
        is_shell = file.suffix == ".sh" or any(Path(word).name in _SHELLS for word in words)
        if is_shell and not _is_inside_any(file, SYSTEM):
            self._add_commands(text)

    def _add_commands(self, script: str) -> None:
        """Make the commands visible that the user's PATH has outside the system's folders."""
        for command in sorted(dict.fromkeys(_commands_in(script)), key=_place_in_path):
            file = executable_of(str(self._start / command) if "/" in command else command)
            if file is not None and "/" in command:
                search = dict(self._search)
                self._add_executable(file)
                if _prefix_of(file):  # its neighbors must not replace the system's commands
                    self._search = search
            elif file is not None and str(file.parent) not in SEARCH_PATH.split(":"):
                self._search[str(file.parent)] = None
                if not _is_inside_any(file, (self._start,)):
                    self._make_visible(file.parent)
                self._add_executable(file)

    def _add_named_paths(self, text: str) -> None:
        """Make the absolute paths in an argument visible, except those of system services."""
        text = re.sub(r"(^|\s)-[A-Za-z]/", " /", text.replace(":///", ":/"))  # as in -I/usr/lib
        for match in (text, text.partition("=")[2], *_ABSOLUTE_PATH.findall(text)):
            path = _normalized(re.sub(r"/[^/]*\*.*", "", match))  # a pattern needs its folder
            if not path.is_absolute() or _is_inside_any(path, (*_HOST_STATE, Path(HOME))):
                continue
            self._make_visible(path)
            if _is_inside_any(path, (self._start,)):
                self._make_visible(self._start)  # `HostFolder.show` links it to `HOME`
            elif not _exists(path) and _exists(path.parent):
                self.directories.append(str(path.parent))
            elif path.suffix in _MODULE_SUFFIXES and _exists(path):
                self._add_modules(path.parent, path.suffix)
            if _exists(path) and path.is_file() and os.access(path, os.X_OK):
                self._add_executable(path)

    def _add_modules(self, folder: Path, suffix: str) -> None:
        """Make the modules and packages beside a script visible, unless its folder is shared."""
        # Not the folder itself: a prepared disk could not keep the files that are written there.
        if folder != Path.home() and str(folder)[1:] not in ("", *OWN_FOLDERS):
            for pattern in (f"*{suffix}", f"*/*{suffix}", "node_modules", "package.json"):
                for module in folder.glob(pattern):
                    self._make_visible(folder / module.relative_to(folder).parts[0])


def _commands_in(script: str) -> Iterator[str]:
    """Yield the words of a shell script that may be commands."""
    for line in re.split(r"[;&|()`\n]", script):
        words = re.findall(r"[^\s<>'\"\0]+", re.sub(r'\b\w+=(".*?")?\S*|(^|\s)#.*', "", line))
        words = [word for word in words if word not in _KEYWORDS]
        yield from words if any(Path(word).name in _WRAPPERS for word in words) else words[:1]


def _place_in_path(command: str) -> int:
    """Return the index of the first folder of the user's PATH that has a command; else -1."""
    folders = enumerate(os.get_exec_path())
    return next(
        (index for index, folder in folders if os.access(f"{folder}/{command}", os.X_OK)), -1
    )


def executable_of(word: str, search_path: str | None = None) -> Path | None:
    """Return the file of an executable by its path or name; None if there is none."""
    path = shutil.which(word, path=search_path) or shutil.which(word)
    path = path or shutil.which(word, path=SEARCH_PATH)
    if path is None:
        return None
    file = Path(os.path.abspath(path))  # noqa: PTH100 - without "..", but with its links
    rustup = file.with_name("rustup")
    if file != rustup and rustup.exists() and rustup.samefile(file):
        return _behind_shim(file, str(rustup), Path.cwd())
    if file.parent.name == "shims":
        root = file.parent.parent
        name = root.name.lstrip(".")
        manager = shutil.which(name, path=root / "bin") or shutil.which(name)
        return _behind_shim(file, manager, Path.cwd())
    return file


@cache
def _behind_shim(shim: Path, manager: str | None, folder: Path) -> Path:
    """Return the executable behind a shim of pyenv, rustup, asdf or a similar tool."""
    if manager is not None:
        command = (manager, "which", shim.name)
        done = subprocess.run(command, cwd=folder, capture_output=True, check=False)  # noqa: S603
        if not done.returncode:
            return Path(os.fsdecode(done.stdout.strip()))
    path = shutil.which(shim.name, path=SEARCH_PATH)
    return shim if path is None else Path(path)


def _normalized(path: str) -> Path:
    """Return a path without "..", and without the two leading slashes that `normpath` keeps."""
    return Path(os.path.normpath(re.sub("^/+", "/", path)))


def _exists(path: Path) -> bool:
    """Unlike `Path.exists`, return False for a name that is too long or a folder that is closed."""
    return os.path.exists(path)  # noqa: PTH110 - see above


def _is_inside_any(path: Path, folders: Sequence[Path]) -> bool:
    return any(path.parts[: len(folder.parts)] == folder.parts for folder in folders)


def _check_architecture(file: Path) -> None:
    """Refuse an executable for another processor, which Docker on a Mac would start emulated."""
    own = platforms.architecture()
    if (other := architecture_of(file)) not in ("", own):
        raise ProgramError(
            f"{file} is a program for linux/{other}, and this machine runs linux/{own}: build it "
            f"for that (in Go, with GOOS=linux GOARCH={own})"
        )


def _prefix_of(file: Path) -> Path | None:
    """Return the installation that an executable belongs to; None if it stands alone."""
    prefix = file.parent.parent
    if file.parent.name in {"bin", "sbin"} and any(_exists(prefix / mark) for mark in _MARKS):
        return prefix
    if "node_modules" in file.parts:  # npm links its commands to the files of packages
        return Path(*file.parts[: file.parts.index("node_modules") + 1])
    return None


def _editable_packages(prefix: Path) -> Iterator[Path]:
    """Yield the folders of the packages that ``pip install --editable`` has linked."""
    for packages in sorted(prefix.glob("lib/python*/site-packages")):
        for name in sorted(os.listdir(packages)):  # noqa: PTH208 - there may be thousands
            if name.endswith(".pth") or (name.startswith("__editable__") and name.endswith(".py")):
                text = (packages / name).read_text(errors="replace")
                for line, quoted in re.findall(r"^(/.+)$|'(/[^']+)'", text, re.MULTILINE):
                    yield Path(line or quoted)
