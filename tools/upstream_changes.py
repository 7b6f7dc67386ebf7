"""Lists what has changed between two releases in the upstream files that our modules cite.

Usage: ``python -m tools.upstream_changes 1.36.2 1.37.0 REPOSITORY...``, with git repositories of
``kubernetes/kubernetes``, or of those that are published from it, such as ``kubernetes/client-go``.

A citation is a paragraph of a docstring or comment that begins with ``Source:``. It names files or
folders by any unambiguous end of their path, and perhaps functions. Changes that have been looked
at are recorded in ``upstream_reviewed.txt`` with ``--reviewed``, and are not listed again.
"""

import argparse
import hashlib
import re
import subprocess
from collections.abc import Iterable, Iterator
from fnmatch import fnmatchcase
from pathlib import Path, PurePosixPath
from typing import Final, NamedTuple

ROOT: Final = Path(__file__).parent.parent
REVIEWED: Final = Path(__file__).with_name("upstream_reviewed.txt")
_STAGING: Final = "staging/src/k8s.io"
_CITATION: Final = re.compile(r'\bSource:(.*?)(?:"""|\n[ #]*\n|\Z)', re.DOTALL)
_PATH: Final = re.compile(r"(?:[\w.*-]|\{[\w,./-]+\})+(?:/(?:[\w.*-]|\{[\w,./-]+\})+)+|\w+\.go\b")
_CHOICE: Final = re.compile(r"\{([^{}]*)\}")
_NAME: Final = re.compile(r"\b[A-Za-z]\w*[a-z][A-Z]\w*|(?<=`)[A-Za-z]\w*(?=`)")
_DECLARATION: Final = re.compile(
    r"^(?:func (?:\((?:\w+ )?\*?(\w+)[^)]*\) )?(\w+)|(?:type|var|const) (?:\(\s+)?(\w+))",
    re.MULTILINE,
)
_COMMENT: Final = re.compile(r"^\s*//(?! \+).*\n", re.MULTILINE)  # markers such as +optional count


class Citations(NamedTuple):
    """The upstream paths and the names of functions that one module cites."""

    paths: list[str]
    names: set[str]


class Change(NamedTuple):
    """A function, type or group of variables that differs between two releases.

    Attributes:
        how: ``added``, ``removed`` or ``changed``.
        digest: of its new text, so that a further change is listed again.
    """

    file: str
    name: str
    how: str
    digest: str

    @property
    def key(self) -> str:
        """The beginning of its line in `REVIEWED`."""
        return f"{self.file} {self.name} {self.digest}"


def citations_in(source: str) -> Citations:
    """Return what the source code of a module cites."""
    paths: list[str] = []
    names: set[str] = set()
    for paragraph in _CITATION.findall(source):
        text = paragraph.partition("\n\n")[0]
        for written in _PATH.findall(text):
            for path in _expanded(written.rstrip(".").removeprefix("k8s.io/")):
                # "pkg/controller/deployment/sync.go, rolling.go" names two files of one folder.
                is_neighbour = "/" not in path and paths and paths[-1].endswith(".go")
                paths.append(
                    str(PurePosixPath(paths[-1]).with_name(path)) if is_neighbour else path
                )
        names.update(_NAME.findall(_PATH.sub("", text)))
    return Citations(paths, names)


def _expanded(path: str) -> Iterator[str]:
    """Yield the paths for one with alternatives, such as ``rest/{create,update}.go``."""
    choice = _CHOICE.search(path)
    if choice is None:
        yield path
        return
    for alternative in choice[1].split(","):
        yield from _expanded(path[: choice.start()] + alternative + path[choice.end() :])


def cites(cited: str, file: str) -> bool:
    """Return whether a cited path is the end of a file's path, or of its folder's."""
    # A name without its folder, such as types.go, would be that of hundreds of files.
    return "/" in cited and any(
        fnmatchcase(f"/{path}", f"*/{cited}") for path in (file, file.rpartition("/")[0])
    )


def declarations_in(source: str) -> dict[str, str]:
    """Return the text of each top-level declaration of a Go file, without comments."""
    # 1.37 writes json:"" for json:",inline" in every kind, which means the same.
    source = _COMMENT.sub("", source).replace('json:",inline"', 'json:""')
    starts = list(_DECLARATION.finditer(source))
    ends = [*(start.start() for start in starts[1:]), len(source)]
    return {
        ".".join(filter(None, start.groups())): " ".join(source[start.start() : end].split())
        for start, end in zip(starts, ends, strict=False)
    }


class Repository:
    """A git repository of Kubernetes, or of one of its staging folders."""

    def __init__(self, path: Path, old: str, new: str) -> None:
        self._path = path
        module = self._git("show", "HEAD:go.mod").partition("module k8s.io/")[2].split()[0]
        is_main = module == "kubernetes"
        self._prefix = "" if is_main else f"{_STAGING}/{module}/"
        self._revisions = [
            re.sub(r"^1\.(?=\d+\.\d)", "v1." if is_main else "v0.", text) for text in (old, new)
        ]

    def _git(self, *words: str, check: bool = True) -> str:
        command = ["git", "-C", str(self._path), *words]
        done = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603
        if check and done.returncode:
            raise SystemExit(f"{self._path}: {done.stderr.strip()}")
        return done.stdout

    def changed_files(self) -> list[str]:
        """Return the Go files that differ, without tests and generated code."""
        names = self._git(
            "diff", "--name-only", "--no-renames", *self._revisions, "--", "*.go"
        ).split()
        ignored = ("_test.go", ".pb.go", "generated")
        return [self._prefix + name for name in names if not any(part in name for part in ignored)]

    def changes_in(self, file: str) -> Iterator[Change]:
        """Yield the declarations of a file that differ."""
        path = file.removeprefix(self._prefix)
        old, new = (
            declarations_in(self._git("show", f"{revision}:{path}", check=False))
            for revision in self._revisions
        )
        for name in {**old, **new}:
            if old.get(name) != new.get(name):
                kind = "added" if name not in old else "changed" if name in new else "removed"
                digest = hashlib.sha256(new.get(name, "").encode()).hexdigest()[:8]
                yield Change(file, name, kind, digest)


def open_changes(
    repositories: Iterable[Repository], modules: dict[str, Citations], reviewed: str
) -> Iterator[tuple[list[str], list[Change]]]:
    """Yield the modules that cite a file, with its changes that were not reviewed."""
    known = {" ".join(line.split()[:3]) for line in reviewed.splitlines()}
    for repository in repositories:
        for file in repository.changed_files():
            followers = [
                module
                for module, cited in modules.items()
                if any(cites(path, file) for path in cited.paths)
            ]
            changes = repository.changes_in(file) if followers else ()
            if unknown := [change for change in changes if change.key not in known]:
                yield followers, unknown


def cited_by_modules() -> dict[str, Citations]:
    """Return the citations of each module of kactors."""
    return {
        str(file.relative_to(ROOT)): citations_in(file.read_text(encoding="utf-8"))
        for file in sorted((ROOT / "kactors").rglob("*.py"))
    }


def main() -> None:
    """Print the open changes, or record some as reviewed."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument(
        "old", help="Release that kactors follows, such as 1.36.2, or a git revision."
    )
    parser.add_argument(
        "new", help="Release to compare it with, such as 1.37.0, or a git revision."
    )
    parser.add_argument("repositories", nargs="+", type=Path, help="Git repositories with tags.")
    parser.add_argument(
        "--reviewed",
        nargs=2,
        metavar=("PATH", "NOTE"),
        help="Record the changes of the files with this path, or end of a path, as reviewed.",
    )
    arguments = parser.parse_args()
    repositories = [
        Repository(path, arguments.old, arguments.new) for path in arguments.repositories
    ]
    modules = cited_by_modules()
    reviewed = REVIEWED.read_text(encoding="utf-8") if REVIEWED.exists() else ""
    count = files = 0
    for followers, changes in open_changes(repositories, modules, reviewed):
        file = changes[0].file
        if arguments.reviewed and cites(arguments.reviewed[0], file):
            with REVIEWED.open("a", encoding="utf-8") as record:
                record.writelines(f"{change.key} {arguments.reviewed[1]}\n" for change in changes)
            continue
        count, files = count + len(changes), files + 1
        print(f"{file}\n  followed by {', '.join(followers)}")  # noqa: T201
        for change in changes:
            function = change.name.rpartition(".")[2]
            is_named = any(function in modules[module].names for module in followers)
            print(f"  {'*' if is_named else ' '} {change.how:8} {change.name}")  # noqa: T201
    print(f"{count} changes in {files} files; * marks those that are cited by name")  # noqa: T201


if __name__ == "__main__":
    main()
